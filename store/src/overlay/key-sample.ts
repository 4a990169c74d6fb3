/**
 * A sample of the store's rows, from which the size, key count and split keys of any range follow without a scan. As in
 * FoundationDB's byte sample, a key's hash selects its row with a probability that grows with the row's size, so a
 * write need not read what it replaces. Selected keys are stored in the batch that writes their rows.
 */
import { createOrderedMap, crc32OfLatin1, type KeyRange } from "@rhea/common";
import type { Extent } from "@rhea/proto";
import {
  HISTORY,
  KEYSPACES,
  POLICIES,
  SAMPLE_RANGE,
  USER_NAMESPACES,
  VERSIONS,
  namespaceRange,
} from "../format/keys.js";
import { decodeJsonRecord, encodeJsonRecord } from "../format/region-record.js";
import { HEADER_BYTES } from "../format/value-envelope.js";
import { LARGE_ROW_BYTES, inSlices, type KvEngine } from "../kv/engine.js";
import type { Overlay } from "./overlay.js";

/** One row is selected for this many bytes, and every larger row. This and the hash are part of the stored format. */
export const SAMPLE_BYTES = 128 << 10;
/** Added to each row's size, so that tiny rows are selected often enough to count them. */
const ROW_OVERHEAD_BYTES = 128;
/** With fewer samples, the standard error is above an eighth. That is below 8 MiB, and below 65,536 keys. */
export const MIN_SAMPLES = 64;

/** An etcd keyspace counts its own rows, and never splits. */
const NAMESPACES = USER_NAMESPACES.filter((namespace) => namespace !== KEYSPACES);

/** How many keys a row is: history and policies take bytes, but are no keys to their user. */
export function keysInRow(engineKey: string): 0 | 1 {
  const prefix = engineKey[0];
  return prefix === HISTORY || prefix === VERSIONS || prefix === POLICIES ? 0 : 1;
}

/** An engine key, with the rows that it stands for. */
export interface WeightedKey extends Extent {
  readonly key: string;
}

/** The engine ranges that are sampled for a range of user keys. */
export const sampledRanges = ({ start, end }: KeyRange): KeyRange[] =>
  NAMESPACES.map((namespace) => namespaceRange(namespace, start, end));

/** How many of these rows are expected in the sample, if none is larger than the sampling interval. */
export const expectedSamples = ({ bytes, keys }: Extent): number => (bytes + keys * ROW_OVERHEAD_BYTES) / SAMPLE_BYTES;

/** `bytes` is the length of the key and its envelope. */
export function isSelected(key: string, bytes: number): boolean {
  // A CRC is linear, so MurmurHash3's finalizer follows it.
  let hash = crc32OfLatin1(key);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) & (SAMPLE_BYTES - 1)) < bytes + ROW_OVERHEAD_BYTES;
}

/** The number of rows that a selected row stands for; 0 bytes mean none. */
export const weightOf = (bytes: number): number => bytes && Math.max(1, SAMPLE_BYTES / (bytes + ROW_OVERHEAD_BYTES));

export class KeySample {
  readonly #overlay: Pick<Overlay, "put">;
  /** The sizes of the selected rows. Both maps have the same entries: every write needs a quick lookup. */
  readonly #sizes = new Map<string, number>();
  readonly #sorted = createOrderedMap<number>();

  constructor(overlay: Pick<Overlay, "put">) {
    this.#overlay = overlay;
  }

  /** Reads the stored sample. Call it before any write. */
  async load(kv: KvEngine): Promise<void> {
    for await (const rows of inSlices(kv.iterate(SAMPLE_RANGE), 1_000)) {
      for (const row of rows) {
        const key = row.key.slice(SAMPLE_RANGE.start.length);
        try {
          const bytes = Number(decodeJsonRecord(row.value, "sample"));
          this.#remember(key, bytes);
          if (bytes >= LARGE_ROW_BYTES) kv.noteLargeRow?.(key);
        } catch {
          // A missing sample changes an estimate by little, which is no reason to refuse to start.
          this.#overlay.put(row.key, undefined);
        }
      }
    }
  }

  /** The size of a row if it is selected, as every row above {@link SAMPLE_BYTES} is, and otherwise 0. */
  bytesOf(key: string): number {
    return this.#sizes.get(key) ?? 0;
  }

  /** Call it with every write or deletion of a row. Returns the change of the estimate, if there is one. */
  update(key: string, envelope: Buffer | undefined): Extent | undefined {
    const before = this.bytesOf(key);
    const bytes = key.length + (envelope?.length ?? 0);
    const after = envelope !== undefined && isSelected(key, bytes) && !key.startsWith(KEYSPACES) ? bytes : 0;
    if (after === before) return undefined;
    this.#remember(key, after);
    this.#overlay.put(SAMPLE_RANGE.start + key, after === 0 ? undefined : encodeJsonRecord(after));
    const keys = keysInRow(key) * (weightOf(after) - weightOf(before));
    return { bytes: after * weightOf(after) - before * weightOf(before), keys };
  }

  /** Call it when all rows of these engine ranges are deleted. */
  clear(ranges: readonly KeyRange[]): void {
    for (const { key } of this.keysIn(ranges)) this.update(key, undefined);
  }

  /** The selected keys of engine ranges, none of which may be unbounded. */
  keysIn(ranges: readonly KeyRange[]): WeightedKey[] {
    return ranges
      .flatMap(({ start, end }) => this.#sorted.getRange(start, end, false))
      .map(([key, bytes]) => ({ key, bytes: bytes * weightOf(bytes), keys: keysInRow(key) * weightOf(bytes) }));
  }

  #remember(key: string, bytes: number): void {
    for (const map of [this.#sizes, this.#sorted]) {
      if (bytes === 0) map.delete(key);
      else map.set(key, bytes);
    }
  }
}

/** The size of rows as users see it: without their namespace and their envelope's header. */
export function userExtent({ bytes, keys }: Extent): Extent {
  return { bytes: Math.max(0, bytes - keys * (1 + HEADER_BYTES)), keys: Math.max(0, keys) };
}

export function totalOf(parts: readonly Extent[]): Extent {
  const total = { bytes: 0, keys: 0 };
  for (const { bytes, keys } of parts) {
    total.bytes += bytes;
    total.keys += keys;
  }
  return total;
}
