/** A bug to plant in the product, as changes of its text: see `sim/scripts/mutant-loader.mjs`. */
import type { Plot } from "../cluster/run-cluster-world.js";
import type { Flavour } from "../raft/flavours.js";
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

/** One that no world can notice, so that a test beside the code has to. */
export interface TestedMutant extends PlantedBug {
  /** The test that must fail: its file, and a part of its title. */
  readonly test: readonly [file: string, title: string];
}

/** One that worlds must notice. */
export interface Mutant extends PlantedBug {
  /** The kind of raft world, the focus of store worlds or the plot of cluster worlds that it is looked for in. */
  readonly flavour: Flavour | Focus | Plot;
  /** Seeds from 1 on, within which it must be caught. */
  readonly caughtWithin: number;
}
