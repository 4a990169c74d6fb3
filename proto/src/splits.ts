/** Split sizing and load measurement, shared by PD and the stores (docs/internals/regions.md). */

/**
 * Limited because sessions are copied to every child synchronously. Enforced at apply, so changing it requires a new
 * feature level.
 */
export const MAX_SPLIT_CHILDREN = 16;

/** A split fills each part to at most this fraction of the size limit, which allows for growth and uneven parts. */
const FILL_RATIO = 3 / 4;
/** This many bytes are as much load as one more key. */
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
