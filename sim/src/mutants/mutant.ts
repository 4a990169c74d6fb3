/** A bug to plant in the product, as changes of its text: see `sim/scripts/mutant-loader.mjs`. */
import type { ClusterScenario } from "../cluster/run-cluster-simulation.js";
import type { Profile } from "../raft/profiles.js";
import type { TransactionProfile } from "../transactions/transaction-simulation.js";
import type { Focus } from "../world/focus.js";

/** Other text in one file. */
export interface Change {
  /** Relative to the project's root. */
  readonly file: string;
  /** Must stand in the file exactly once. */
  readonly find: string;
  readonly replace: string;
}

interface PlantedBug extends Change {
  readonly name: string;
  /** Where the product is protected twice: what else must go. */
  readonly also?: readonly Change[];
  /** What goes wrong, in one sentence. */
  readonly breaks: string;
}

/** One that no simulation can notice, so that a test beside the code has to. */
export interface TestedMutant extends PlantedBug {
  /** The test that must fail: its file, and a part of its title. */
  readonly test: readonly [file: string, title: string];
}

/** One that simulations must notice. */
export interface Mutant extends PlantedBug {
  /** The profile, focus or scenario of the simulations that it is looked for in. */
  readonly profile?: Profile | Focus | ClusterScenario | TransactionProfile;
  /** Seeds from 1 on, within which it must be caught. */
  readonly caughtWithin: number;
}
