/** What PD and the stores must count alike when they split regions (docs/internals/regions.md). */

/** Children of one split at most: each gets a copy of the sessions in one turn. Replicas judge by it, so changing it takes a feature level. */
export const MAX_SPLIT_CHILDREN = 16;

/** The parts of a region that has outgrown its limit get this share of it at most: they have room to grow, and may be uneven. */
const FILL_RATIO = 3 / 4;
/** So many bytes are as much load as one more key. */
const BYTES_PER_KEY = 4_096;

/** How much a region holds, or may hold. */
export interface Extent {
  readonly bytes: number;
  readonly keys: number;
}

/** How many children a region of this size splits off: 1 to {@link MAX_SPLIT_CHILDREN}. */
export function childrenFor(size: Extent, limit: Extent): number {
  const parts = Math.ceil(Math.max(size.bytes / limit.bytes, size.keys / limit.keys) / FILL_RATIO);
  return Math.min(Math.max(parts - 1, 1), MAX_SPLIT_CHILDREN);
}

/** Reads and writes as one figure, in keys. */
export function loadOf(keys: number, bytes: number): number {
  return keys + bytes / BYTES_PER_KEY;
}
