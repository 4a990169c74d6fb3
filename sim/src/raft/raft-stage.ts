/** The stores and groups of a raft world, as its clients, its janitor and its nemesis see them. */
import type { Stage } from "../world/stage.js";
import type { RaftProcess } from "./raft-process.js";

export interface RaftStage extends Stage {
  readonly groups: readonly number[];
  /** Those of now: a store that is lost gives its place to a new one. */
  readonly stores: () => readonly RaftProcess[];
  readonly newPeerId: () => number;
}
