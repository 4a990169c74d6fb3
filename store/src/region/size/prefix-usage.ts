/**
 * How much a region holds under each of the users' prefixes (docs/internals/usage.md). The store's sample follows every
 * write, and an occasional count corrects its error.
 */
import { createOrderedMap, intersection, prefixEnd, toLatin1, type KeyRange } from "@rhea/common";
import { rowPrefixes, userKeyOf, type Extent, type PrefixUsageInit } from "@rhea/proto";
import { KEYSPACES, namespaceRange } from "../../format/keys.js";
import {
  MIN_SAMPLES,
  SAMPLE_BYTES,
  expectedSamples,
  totalOf,
  userExtent,
  type KeySample,
} from "../../overlay/key-sample.js";

/**
 * The rows that count as usage. Intents and transaction records last only for a moment, and keyspaces count their own.
 */
export const NAMESPACES: readonly string[] = rowPrefixes("restored").filter((prefix) => prefix !== KEYSPACES);

/** Three standard errors must stay within the larger of these. */
const TOLERANCE = { bytes: 1 << 20, ratio: 0.1 } as const;

/**
 * `first`: the part has no count. `drifted`: its error may exceed the tolerance. `changed`: a count would refine it.
 */
export type CountKind = "first" | "drifted" | "changed";

/** Three standard errors of a sample's estimate of this many bytes. */
const errorOf = (bytes: number): number => 3 * Math.sqrt(bytes * SAMPLE_BYTES);

/** The keys of one prefix in one region. */
export class UsagePart {
  readonly prefix: string;
  readonly range: KeyRange;
  /** Invariant: the total of the sample in {@link UsagePart.ranges}. */
  #sampled: Extent = { bytes: 0, keys: 0 };
  /** The last count, less the sample's estimate of the same rows. */
  #correction: Extent | undefined;
  /** Since the last count began: the bytes that entered or left the sample's estimate, and those that were written. */
  #since = { sampledBytes: 0, writtenBytes: 0 };

  constructor(prefix: string, range: KeyRange, sample: KeySample) {
    this.prefix = prefix;
    this.range = range;
    this.reset(sample);
  }

  /** Its engine ranges. */
  get ranges(): KeyRange[] {
    return NAMESPACES.map((namespace) => namespaceRange(namespace, this.range.start, this.range.end));
  }

  get dueCount(): CountKind | undefined {
    if (this.#correction === undefined) return "first";
    const { sampledBytes, writtenBytes } = this.#since;
    const extent = totalOf([this.#sampled, this.#correction]);
    if (errorOf(sampledBytes) > Math.max(TOLERANCE.bytes, TOLERANCE.ratio * extent.bytes)) return "drifted";
    // Keys can be chosen so that the sample misses them, so a large part is counted before it can have doubled.
    return writtenBytes > (expectedSamples(extent) < MIN_SAMPLES ? 0 : extent.bytes) ? "changed" : undefined;
  }

  /** `isLarge`: the whole prefix is so large that the sample alone is accurate. */
  report(isLarge: boolean): PrefixUsageInit {
    const isLowerBound = this.#correction === undefined && !isLarge;
    const { bytes, keys } = userExtent(totalOf([this.#sampled, this.#correction ?? { bytes: 0, keys: 0 }]));
    const ratio = isLowerBound && bytes > 0 ? Math.max(0, 1 - errorOf(this.#sampled.bytes) / bytes) : 1;
    return { prefix: this.prefix, bytes: Math.round(ratio * bytes), keys: Math.round(ratio * keys), isLowerBound };
  }

  onWrite(bytes: number, change: Extent | undefined): void {
    this.#since.writtenBytes += bytes;
    if (change === undefined) return;
    this.#sampled = totalOf([this.#sampled, change]);
    this.#since.sampledBytes += Math.abs(change.bytes);
  }

  /** Forgets the last count, and any that is running. */
  reset(sample: KeySample): void {
    this.#sampled = totalOf(sample.keysIn(this.ranges));
    this.#correction = undefined;
    this.#since = { sampledBytes: 0, writtenBytes: 0 };
  }

  /** Call it before a count. The returned function takes the count less the sample's estimate of the counted rows. */
  beginCount(): (correction: Extent) => void {
    const [since, before] = [this.#since, { ...this.#since }];
    return (correction) => {
      if (since !== this.#since) return;
      this.#correction = correction;
      // A new object, so that a count that overlaps this one is dropped.
      this.#since = {
        sampledBytes: since.sampledBytes - before.sampledBytes,
        writtenBytes: since.writtenBytes - before.writtenBytes,
      };
    };
  }
}

/** A prefix as Latin-1, with the longest other one that it begins with. */
interface Node {
  readonly start: string;
  readonly part: UsagePart;
  readonly parent: Node | undefined;
}

/** The key ranges of prefixes, in key order. */
export function rangesOf(prefixes: readonly string[]): (KeyRange & { readonly prefix: string })[] {
  return prefixes
    .map((prefix) => ({ prefix, start: toLatin1(Buffer.from(prefix)) }))
    .map(({ prefix, start }) => ({ prefix, start, end: prefixEnd(start) ?? "" }))
    .sort((a, b) => (a.start < b.start ? -1 : 1));
}

/** The parts of one region, for one range of it and one set of prefixes. */
export class PrefixUsage {
  readonly parts: UsagePart[] = [];
  /** Whether a report would differ from the last. The reporter clears it. */
  hasChanged = true;
  readonly #nodes = createOrderedMap<Node>();
  readonly #sample: KeySample;

  /** Parts of `earlier` whose range is the same keep their count. */
  constructor(sample: KeySample, region: KeyRange, prefixes: ReturnType<typeof rangesOf>, earlier?: PrefixUsage) {
    this.#sample = sample;
    for (const whole of prefixes) {
      const range = intersection(whole, region);
      if (range.end !== "" && range.start >= range.end) continue;
      const kept = earlier === undefined ? undefined : earlier.#nodes.get(whole.start)?.part;
      const isKept = kept?.range.start === range.start && kept.range.end === range.end;
      const part = isKept ? kept : new UsagePart(whole.prefix, range, sample);
      this.#nodes.set(whole.start, { start: whole.start, part, parent: this.#longestPrefixOf(whole.start) });
      this.parts.push(part);
    }
  }

  /** Call it with every write or deletion of a row, and with the change of the sample's estimate. */
  onWrite(engineKey: string, bytes: number, change: Extent | undefined): void {
    if (!NAMESPACES.includes(engineKey.charAt(0))) return;
    for (let node = this.#longestPrefixOf(userKeyOf(engineKey)); node !== undefined; node = node.parent) {
      node.part.onWrite(bytes, change);
      this.hasChanged ||= change !== undefined;
    }
  }

  /** Call it when all rows of an engine range have left the sample. */
  onRangeDeleted({ start, end }: KeyRange): void {
    for (const part of this.parts)
      if (part.ranges.some((own) => own.start < end && start < own.end)) part.reset(this.#sample);
    this.hasChanged = true;
  }

  #longestPrefixOf(key: string): Node | undefined {
    let node = this.#nodes.getPairOrNextLower(key)?.[1];
    while (node !== undefined && !key.startsWith(node.start)) node = node.parent;
    return node;
  }
}
