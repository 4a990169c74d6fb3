/** Ids of clusters: what keeps the processes of two clusters apart when they meet. */
import type { Rng } from "./env.js";

/** Makes a cluster's id of 7 random bytes: 2 to 2^53 - 1. 0 stands for "not known yet", and 1 is what clusters had before ids were drawn. */
export function clusterIdFrom(bytes: Buffer): number {
  return Math.max(2, bytes.readUIntBE(0, 6) * 32 + (bytes.readUInt8(6) & 31));
}

export function randomClusterId(rng: Pick<Rng, "bytes">): number {
  return clusterIdFrom(rng.bytes(7));
}
