/** A bug to plant in the product, as changes of its text: see `sim/scripts/mutant-loader.mjs`. */
import type { ClusterScenario } from "../cluster/run-cluster-simulation.js";
import type { Profile } from "../raft/profiles.js";
import type { TransactionProfile } from "../transactions/transaction-simulation.js";
import type { Focus } from "../world/focus.js";

/** A text replacement in one file. */
export interface Change {
  /** Relative to the project's root. */
  readonly file: string;
  /** The text to replace. It must occur in the file exactly once. */
  readonly find: string;
  readonly replace: string;
}

interface PlantedBug extends Change {
  readonly name: string;
  /** Further replacements, for a bug that a second safeguard would otherwise mask. */
  readonly also?: readonly Change[];
  /** What goes wrong, in one sentence. */
  readonly breaks: string;
}

/** A mutant that a named test must catch. */
export interface TestedMutant extends PlantedBug {
  /** The test that must fail: its file, and a part of its title. */
  readonly test: readonly [file: string, title: string];
}

/** A mutant that simulations must catch. */
export interface Mutant extends PlantedBug {
  /** The profile, focus or scenario of the simulations that it is looked for in. */
  readonly profile?: Profile | Focus | ClusterScenario | TransactionProfile;
  /** Seeds from 1 on, within which it must be caught. */
  readonly caughtWithin: number;
}
