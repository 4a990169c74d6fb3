import { pinState } from "../pinned-state.js";
import type { Region } from "../region.js";
import { digestState, type RegionDigest } from "./digest.js";

/** Digests what a replica has applied, without a log entry. No snapshot install or range deletion may be running. */
export async function digestRegion(region: Region): Promise<RegionDigest> {
  await region.context.overlay.flush();
  const state = await pinState(region);
  return digestState(state, () => Promise.resolve()).finally(() => state.snapshot.close());
}
