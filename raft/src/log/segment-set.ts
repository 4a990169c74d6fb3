/**
 * Tracks the write-ahead log's segment files and their live entries, so that the purger knows which to delete or
 * rewrite.
 */
import { invariant, InvariantError, type DiskFile } from "@rhea/common";

/** One file of the log. */
export interface Segment {
  readonly sequence: number;
  readonly path: string;
  /** Seed of the CRCs of everything in it but its fixed header. */
  readonly salt: number;
  /** Undefined until its header is durable: nothing may be written to it, and no older segment may go. */
  file: DiskFile | undefined;
  /** Where the first frame begins. */
  readonly headerBytes: number;
  /** Where the next frame begins, or the file ends. */
  bytes: number;
  liveEntries: number;
  liveBytes: number;
  /**
   * The frame that made the segment's last live entry obsolete. The segment may be deleted once that frame is durable.
   */
  deadSince: number;
}

/** The segments of a log, oldest first, and which bytes in them are live. Invariant: sequences have no gaps. */
export class SegmentSet {
  /** The sequence of the open frame, which holds any record that makes an entry obsolete now. */
  frameSequence = 0;
  liveBytes = 0;
  readonly #segments: Segment[] = [];

  add(segment: Omit<Segment, "liveEntries" | "liveBytes" | "deadSince">): Segment {
    const newest = this.#segments.at(-1);
    invariant(
      newest === undefined || newest.sequence + 1 === segment.sequence,
      `segment ${segment.sequence} is out of order`,
    );
    const added: Segment = { ...segment, liveEntries: 0, liveBytes: 0, deadSince: 0 };
    this.#segments.push(added);
    return added;
  }

  /** Finds a segment that is still there. */
  get(sequence: number): Segment {
    const oldest = this.#segments[0];
    const segment = oldest === undefined ? undefined : this.#segments[sequence - oldest.sequence];
    // The message is built only on failure: this runs for every entry.
    if (segment === undefined)
      throw new InvariantError(`segment ${sequence} of the log is gone while an entry in it is live`);
    return segment;
  }

  /** Oldest first. */
  all(): readonly Segment[] {
    return this.#segments;
  }

  /** The one that is written to, or will be next. */
  newest(): Segment {
    const newest = this.#segments.at(-1);
    invariant(newest !== undefined, "the log has no segment");
    return newest;
  }

  /** Forgets the oldest, before its file is deleted. The next one's header has the groups' state in its place. */
  removeOldest(): void {
    const [oldest, next] = this.#segments;
    invariant(oldest !== undefined && next?.file !== undefined, "the log's only durable segment cannot be removed");
    invariant(oldest.liveEntries <= 0, `${oldest.path} cannot be removed: it has ${oldest.liveEntries} live entries`);
    this.#segments.shift();
  }

  /** Counts entries that became live in a segment. */
  retain(sequence: number, entries: number, bytes: number): void {
    const segment = this.get(sequence);
    segment.liveEntries += entries;
    segment.liveBytes += bytes;
    this.liveBytes += bytes;
  }

  /** Counts entries that are not needed any more. */
  release(sequence: number, entries: number, bytes: number): void {
    const segment = this.get(sequence);
    segment.liveEntries -= entries;
    segment.liveBytes -= bytes;
    this.liveBytes -= bytes;
    if (segment.liveEntries === 0) segment.deadSince = this.frameSequence;
  }

  fileBytes(): number {
    return this.#segments.reduce((sum, segment) => sum + segment.bytes, 0);
  }

  /** The frame bytes other than live entries, which rewriting and deleting segments can reclaim. */
  deadBytes(): number {
    return this.#segments.reduce((sum, segment) => sum + segment.bytes - segment.headerBytes, 0) - this.liveBytes;
  }
}
