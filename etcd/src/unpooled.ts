/**
 * Copies a pooled buffer out of its slab. Use it where a call or keyspace may retain many. A call is counted as one
 * slab, so its request needs no copy.
 */
export const unpooled = (bytes: Uint8Array): Uint8Array =>
  bytes.length < Buffer.poolSize / 2 && Buffer.isBuffer(bytes) ? new Uint8Array(bytes) : bytes;
