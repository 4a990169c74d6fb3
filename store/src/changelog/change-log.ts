/**
 * One region's event history for watches. It is appended at apply, persisted atomically with the writes, and truncated
 * from the front.
 */
import { RheaError, invariant } from "@rhea/common";
import {
  decodeChunk,
  encodeChangeLog,
  encodeChunk,
  isBefore,
  positionAfter,
  positionAt,
  sizeOf,
  type ChangeLogRecord,
  type Chunk,
  type KeyChange,
  type LogPosition,
  type StepAge,
} from "../format/changes.js";
import { changeChunkKey, changeLogKey, positionOfChunkKey } from "../format/keys.js";
import { inSlices, type KvEngine, type KvSnapshot } from "../kv/engine.js";
import type { LocalRecord, Overlay, OverlayParticipant } from "../overlay/overlay.js";

/** A chunk ends with its batch, or at this many bytes. */
const CHUNK_BYTES = 256 << 10;
const SLICE_ROWS = 64;

/** What a log needs of its store. */
export interface LogStorage {
  readonly kv: KvEngine;
  readonly overlay: Overlay;
  /**
   * The log's oldest chunk that was only in memory is in the engine now: {@link ChangeLog.forgetOldest} may drop it.
   */
  onDurable(log: ChangeLog, chunk: Chunk, bytes: number): void;
}

export class ChangeLog implements OverlayParticipant {
  readonly id: number;
  readonly regionId: number;
  readonly #storage: LogStorage;
  #start: LogPosition;
  #bytes: number;
  #ages: readonly StepAge[];
  /** The newest chunks, without a gap up to the tail. Invariant: all others are in the engine. */
  readonly #recent: Chunk[] = [];
  /** The recent chunks that are not in an engine batch yet. */
  #unbatched: { readonly chunk: Chunk; readonly bytes: number }[] = [];
  #tail: KeyChange[] = [];
  #tailFrom: LogPosition;
  #tailBytes = 0;

  constructor(storage: LogStorage, id: number, record: ChangeLogRecord) {
    this.#storage = storage;
    this.id = id;
    this.regionId = record.regionId;
    this.#start = record.start;
    this.#tailFrom = record.end;
    this.#bytes = record.bytes;
    this.#ages = record.ages ?? [];
  }

  /** Changes before it are gone. */
  get start(): LogPosition {
    return this.#start;
  }

  /** Just after the newest change. */
  get end(): LogPosition {
    const newest = this.#tail.at(-1);
    return newest === undefined ? this.#tailFrom : positionAfter(newest);
  }

  /** The size of all chunks. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Changes from here on are read from memory. */
  get memoryStart(): LogPosition {
    return this.#recent[0]?.from ?? this.#tailFrom;
  }

  /** Call it in the same event-loop iteration as the change's write. Throws InvariantError unless it is the newest. */
  append(change: KeyChange): void {
    const newest = this.#tail.at(-1);
    const isInOrder = newest === undefined ? !isBefore(change, this.#tailFrom) : isBefore(newest, change);
    invariant(isInOrder, "a change is not after the newest one of its changelog");
    if (newest === undefined) this.#storage.overlay.markDirty(this);
    this.#tail.push(change);
    if ((this.#tailBytes += sizeOf(change)) >= CHUNK_BYTES)
      this.#seal((key, row) => this.#storage.overlay.put(key, row));
  }

  collect(put: (key: string, value: LocalRecord) => void): () => void {
    if (this.#tail.length > 0) this.#seal(put);
    const { regionId, start, end, bytes } = this;
    put(changeLogKey(this.id), encodeChangeLog({ regionId, start, end, bytes, ages: this.#ages }));
    const batched = this.#unbatched;
    this.#unbatched = [];
    return () => {
      for (const one of batched) this.#storage.onDurable(this, one.chunk, one.bytes);
    };
  }

  #seal(put: (key: string, row: Buffer) => void): void {
    const chunk = { from: this.#tailFrom, to: this.end, changes: this.#tail };
    const [key, row] = [changeChunkKey(this.id, chunk.to), encodeChunk(chunk)];
    put(key, row);
    this.#bytes += key.length + row.length;
    this.#recent.push(chunk);
    this.#unbatched.push({ chunk, bytes: row.length });
    this.#tail = [];
    this.#tailFrom = chunk.to;
    this.#tailBytes = 0;
  }

  /**
   * Adds `elapsedMs` to the age of all changes, which is tracked in units of `resolutionMs`. Returns the position
   * before which they have newly reached `maxAgeMs`.
   */
  age(elapsedMs: number, resolutionMs: number, maxAgeMs: number): LogPosition {
    const { start, end } = this;
    if (!isBefore(start, end)) return start;
    const ages = this.#ages.map(([step, ageMs]): StepAge => [step, ageMs + elapsedMs]);
    const [lastStep, lastAgeMs] = ages.at(-1) ?? [-1, Infinity];
    if (lastStep < end.step && lastAgeMs >= resolutionMs) ages.push([end.step, 0]);
    this.#ages = ages.filter(([, ageMs]) => ageMs < maxAgeMs);
    const [step] = ages.findLast(([, ageMs]) => ageMs >= maxAgeMs) ?? [];
    return step === undefined ? start : positionAt(step + 1);
  }

  forgetOldest(): void {
    this.#recent.shift();
  }

  /**
   * The changes from `from` on, which is not before {@link ChangeLog.memoryStart}. The first list may begin earlier.
   */
  inMemory(from: LogPosition): (readonly KeyChange[])[] {
    const first = this.#recent.findLastIndex(({ to }) => !isBefore(from, to)) + 1;
    return [...this.#recent.slice(first).map(({ changes }) => changes), this.#tail];
  }

  /**
   * Reads the chunks between `from` and {@link ChangeLog.memoryStart}, from the engine's state when the first chunk is
   * requested.
   */
  onDisk(from: LogPosition, onFetched: (bytes: number) => void): AsyncGenerator<Chunk> {
    return readChunks(this.#storage.kv, this.id, from, this.memoryStart, onFetched);
  }

  /** Deletes the oldest durable chunks while `shouldDelete` accepts a chunk's end position. Calls must not overlap. */
  async trim(shouldDelete: (to: LogPosition) => boolean): Promise<void> {
    const { kv, overlay } = this.#storage;
    const range = { start: `${changeChunkKey(this.id, this.#start)}\0`, end: `${changeChunkKey(this.id, this.end)}\0` };
    for await (const rows of inSlices(kv.iterate(range), SLICE_ROWS)) {
      for (const { key, value } of rows) {
        const to = positionOfChunkKey(key);
        if (!shouldDelete(to)) return;
        this.#start = to;
        this.#bytes -= key.length + value.length;
        overlay.put(key, undefined);
        overlay.markDirty(this);
      }
    }
  }
}

/**
 * Reads a log's chunks from `from` up to `end`, which is a chunk boundary. `onFetched` gets the size of every read,
 * including read-ahead. Throws CORRUPTION if a chunk is damaged or missing.
 */
export async function* readChunks(
  source: Pick<KvSnapshot, "iterate">,
  logId: number,
  from: LogPosition,
  end: LogPosition,
  onFetched?: (bytes: number) => void,
): AsyncGenerator<Chunk> {
  if (!isBefore(from, end)) return;
  const range = { start: `${changeChunkKey(logId, from)}\0`, end: `${changeChunkKey(logId, end)}\0` };
  let reached = from;
  for await (const rows of inSlices(source.iterate(range), SLICE_ROWS)) {
    onFetched?.(rows.reduce((sum, { value }) => sum + value.length, 0));
    for (const { value } of rows) {
      const chunk = decodeChunk(value);
      if (isBefore(reached, chunk.from)) throw gapAt(reached);
      reached = chunk.to;
      yield chunk;
    }
  }
  if (isBefore(reached, end)) throw gapAt(reached);
}

function gapAt({ step }: LogPosition): RheaError {
  return new RheaError("CORRUPTION", `the changelog lacks a chunk at step ${step}; this peer must be replaced`);
}
