/**
 * Advice for a node whose data are lost, damaged or stale. The store advises a replacement under a new name, but an
 * embedded node would then join as an additional store.
 */
import { dirname, join } from "node:path";
import { RheaError, type Disk } from "@rhea/common";
import { identityIn } from "@rhea/store";
import type { NodePlan } from "../plan.js";
import type { Folders } from "./folders.js";

/** Replaces the store's advice in an error, and returns any other error as it is. `storeId`: 0 if unknown. */
export function withNodeAdvice(error: RheaError, plan: NodePlan, folders: Folders, storeId: number): RheaError {
  const cause = error.details.storeLoss;
  if (cause === undefined) return error;
  const own = [...new Set([folders.dataDir, dirname(folders.logDir)])].join(" and ");
  const id = storeId === 0 ? "ID, as rheactl stores lists it" : storeId;
  const remedy =
    plan.kind === "pd"
      ? `delete ${own}, and start this node with replacesStore: ${id}. ` +
        "That restores its replicas from the other nodes, so keep a copy of the folders if most of those are lost too"
      : "this node cannot rejoin without PD: while the other nodes have a quorum, copy the keys to a new cluster, " +
        'with the program under "Move keys between modes" in the README of @rhea/embedded. Otherwise see its "Handle failures"';
  const isUnused = plan.kind === "fixed" && plan.fakePd.initialState === "existing" && storeId === 0;
  const message =
    `embed: ${cause}. ${isUnused ? "To begin a new cluster, call initNode(options) once for each node. Otherwise: " : ""}` +
    `Check dbPath and raftDataPath, and that their volumes are mounted. If the data are lost, ${remedy}`;
  return new RheaError(error.code, message, { cause: error, details: error.details });
}

/** The store id in either of the node's folders; 0 if neither has a readable one. */
export async function recordedStoreId(disk: Disk, { dataDir, logDir }: Folders): Promise<number> {
  const found = (await identityIn(disk, join(dataDir, "data"))) ?? (await identityIn(disk, logDir));
  return found?.storeId ?? 0;
}
