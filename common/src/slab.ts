/**
 * Node allocates short buffers from pooled slabs of 64 KiB, and each buffer pins its whole slab. Retaining many of them
 * can therefore waste far more memory than is accounted for.
 */

/** What the servers set `Buffer.poolSize` to. A library leaves that to its application. */
export const SLAB_BYTES = 8 << 10;

let slab = Buffer.alloc(0);
let usedBytes = 0;

/** A copy to retain. Whatever `Buffer.poolSize` is, it pins only itself or a slab of {@link SLAB_BYTES}. */
export function retainedCopy(bytes: Uint8Array): Buffer {
  if (bytes.length >= SLAB_BYTES / 2) return Buffer.from(new Uint8Array(bytes).buffer);
  if (usedBytes + bytes.length > slab.length) [slab, usedBytes] = [Buffer.allocUnsafeSlow(SLAB_BYTES), 0];
  slab.set(bytes, usedBytes);
  return slab.subarray(usedBytes, (usedBytes += bytes.length));
}
