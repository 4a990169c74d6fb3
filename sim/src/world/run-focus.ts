/** One way to run any store simulation. */
import { runMergeSimulation } from "../merges/merge-simulation.js";
import type { Focus } from "./focus.js";
import { runSimulation, type SimulationReport } from "./store-simulation.js";
import { runTwoClusters } from "./two-clusters.js";

/** Runs the simulation of a seed; `focus`: what it is about, default a bit of everything. */
export function runFocus(seed: number, focus?: Focus): Promise<SimulationReport> {
  if (focus === "twoClusters") return runTwoClusters(seed);
  if (focus === "merges") return runMergeSimulation(seed);
  return runSimulation(seed, { focus });
}
