/**
 * Node allocates short buffers from pooled slabs, and each buffer pins its whole slab. Retaining many of them can
 * therefore waste far more memory than is accounted for.
 */

/**
 * What a store sets `Buffer.poolSize` to; Node 24 has eight times as much. A call is counted as one slab, so its
 * request needs no copy.
 */
export const SLAB_BYTES = 8 << 10;

/** Copies a pooled buffer out of its slab. Use it where a call or keyspace may retain many. */
export const unpooled = (bytes: Uint8Array): Uint8Array =>
  bytes.length < SLAB_BYTES / 2 && Buffer.isBuffer(bytes) ? new Uint8Array(bytes) : bytes;
