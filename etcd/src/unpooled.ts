/** Node cuts short buffers from slabs, and each keeps its whole slab alive. A caller can see to it that all else in there is garbage. */

/** What a store sets `Buffer.poolSize` to; Node 24 has eight times as much. A call is counted as one slab, so its request needs no copy. */
export const SLAB_BYTES = 8 << 10;

/** For bytes of which one call or keyspace may keep many. */
export const unpooled = (bytes: Uint8Array): Uint8Array =>
  bytes.length < SLAB_BYTES / 2 && Buffer.isBuffer(bytes) ? new Uint8Array(bytes) : bytes;
