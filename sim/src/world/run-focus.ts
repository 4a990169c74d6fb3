/** One way to run any store simulation. */
import { runMergeWorld } from "../merges/merge-world.js";
import type { Focus } from "./focus.js";
import { runWorld, type WorldReport } from "./sim-world.js";
import { runTwoClusters } from "./two-clusters.js";

/** Runs the simulation of a seed; `focus`: what it is about, default a bit of everything. */
export function runFocus(seed: number, focus?: Focus): Promise<WorldReport> {
  if (focus === "twoClusters") return runTwoClusters(seed);
  if (focus === "merges") return runMergeWorld(seed);
  return runWorld(seed, { focus });
}
