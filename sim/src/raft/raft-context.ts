/** The stores and groups of a raft simulation, as its clients, its repairer and its nemesis see them. */
import type { SimContext } from "../world/context.js";
import type { RaftProcess } from "./raft-process.js";

export interface RaftContext extends SimContext {
  readonly groups: readonly number[];
  /** Those of now: a store that is lost gives its place to a new one. */
  readonly stores: () => readonly RaftProcess[];
  readonly newPeerId: () => number;
}
