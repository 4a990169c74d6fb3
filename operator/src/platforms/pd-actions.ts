/** Executes the plan's actions that are calls to the placement driver (PD), for both platforms. All are idempotent. */
import { withAllKeys, type Admin } from "@rhea/client";
import { RheaError } from "@rhea/common";
import type { Action } from "../plan/index.js";

const KINDS = [
  "removePdMember",
  "transferPdLeader",
  "evictLeaders",
  "releaseLeaders",
  "drainStore",
  "cancelDrain",
  "removeStore",
  "replacePeer",
  "reportDiskLost",
  "setClusterConfig",
] as const satisfies readonly Action["kind"][];

type PdAction = Extract<Action, { readonly kind: (typeof KINDS)[number] }>;

/**
 * PD records the origin. The operator later recognizes its own peer replacements by it, and on Kubernetes its drains.
 */
const OPERATOR = { origin: "operator" } as const;

/** Whether an action is a call to PD; the platform does the others itself. */
export function isPdAction(action: Action): action is PdAction {
  return KINDS.some((kind) => kind === action.kind);
}

/** @throws {RheaError} PD's error */
export function executeOnPd(pd: Admin, action: PdAction): Promise<unknown> {
  switch (action.kind) {
    case "removePdMember":
      return pd.removeMember(action.name, OPERATOR);
    case "transferPdLeader":
      return pd.transferPdLeader(action.toName, OPERATOR);
    case "evictLeaders":
      return pd.evictLeaders(action.storeId, { ...OPERATOR, ttlMs: action.ttlMs });
    case "releaseLeaders":
      return pd.releaseLeaders(action.storeId, OPERATOR);
    case "drainStore":
      return pd.drainStore(action.storeId, OPERATOR);
    case "cancelDrain":
      return pd.cancelDrain(action.storeId, OPERATOR);
    case "removeStore":
      return pd.removeStore(action.storeId, { ...OPERATOR, force: action.force });
    case "replacePeer": {
      const { regionId, fromStoreId, reason } = action;
      return pd
        .addOperation({ ...OPERATOR, kind: "replace-peer", regionId, fromStoreId, reason })
        .catch((thrown: unknown) => {
          // The region was merged since the view was read: the next view shows the one that has its keys.
          const { code, details } = RheaError.from(thrown);
          if (code !== "NOT_FOUND" || details.regionId !== regionId) throw thrown;
        });
    }
    case "reportDiskLost":
      return pd.reportDiskLost(action.storeId, { ...OPERATOR, reason: action.reason });
    case "setClusterConfig":
      return pd.setClusterConfig(withAllKeys(action.config));
  }
}
