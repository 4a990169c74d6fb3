/** Cluster ids, which let a process reject peers of another cluster. */
import type { Rng } from "./env.js";

/**
 * Derives an id in 2..2^53-1 from 7 random bytes. 0 means unknown, and 1 is the fixed id of the oldest clusters. The
 * operator also passes hashes, and relies on getting the same id again until it has recorded it.
 */
export function clusterIdFrom(bytes: Buffer): number {
  return Math.max(2, bytes.readUIntBE(0, 6) * 32 + (bytes.readUInt8(6) & 31));
}

export function randomClusterId(rng: Pick<Rng, "bytes">): number {
  return clusterIdFrom(rng.bytes(7));
}
