/** The stores and groups of a raft simulation, as its clients, its repairer and its nemesis see them. */
import type { SimContext } from "../world/context.js";
import type { RaftProcess } from "./raft-process.js";

export interface RaftContext extends SimContext {
  readonly groups: readonly number[];
  /** The current stores: a store that is lost is replaced by a new one. */
  readonly stores: () => readonly RaftProcess[];
  readonly newPeerId: () => number;
}
