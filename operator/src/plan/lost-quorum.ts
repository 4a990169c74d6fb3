/** The part of the plan that reports a lost quorum of regions or PD, and protects volumes after a forced recovery. */
import { EMPTY_PLAN, act, blocked, joinParts, type PlanPart } from "./action.js";
import { isTransient, type Context, type ClassifiedStore } from "./store-health.js";
import { hostLossOf } from "./member-state.js";
import type { PdRegion, PdView } from "./observed.js";

/** The command for a forced recovery. The operator never runs one itself, because it can lose acknowledged writes. */
export function recoverCommand({ desired }: Context): string {
  return `kubectl rhea recover ${desired.name} (without Kubernetes: rheactl recover)`;
}

/** Reports that no store has data, so that neither a rebuild of PD nor a forced recovery can help. */
export function checkTotalLoss({ observed: { stores, view, host } }: Context): PlanPart | undefined {
  const served = stores.filter(({ initialised }) => initialised);
  const hasServed = served.length > 0 || (stores.length === 0 && view?.recordsLost !== undefined && host === undefined);
  const mayHaveData = stores.some(
    ({ initialised, directory, wasCreatedEmpty }) =>
      directory !== "missing" && (initialised || wasCreatedEmpty === false),
  );
  if (!hasServed || mayHaveData) return undefined;
  const restore =
    host === undefined
      ? "set spec.restoreFrom, and if claims are left, set suspend, delete them all and unset it (without Kubernetes: delete the data directory)"
      : "delete the RheaCluster and its claims, create it again and run rheactl restore";
  return blocked("cluster", `the volumes of all stores are lost: bring them back, or restore a backup: ${restore}`);
}

/** Reports regions that would have no quorum even with the stores that are starting. */
export function checkQuorum(context: Context): PlanPart {
  const { view, stores } = context;
  if (view === undefined) return checkPdHosts(context);
  const missing = stores.filter((store) => store.pd?.isConnected === false && !isTransient(store));
  const missingIds = new Set(missing.map(({ pd }) => pd?.storeId));
  const isLost = ({ hasQuorum, peers }: PdRegion) => {
    const voters = peers.filter(({ isVoter }) => isVoter);
    return !hasQuorum && voters.filter(({ storeId }) => missingIds.has(storeId)).length * 2 >= voters.length;
  };
  if (!view.regions.some(isLost)) return EMPTY_PLAN;
  return blocked(
    "regions",
    `some have no quorum: bring back ${missing.map(({ record }) => record.name).join(", ")}; ` +
      `if their volumes are lost or are stale copies, or a recovery was interrupted, run ${recoverCommand(context)}`,
  );
}

function checkPdHosts({ pds, desired }: Context): PlanPart {
  const lost = pds.filter(({ record }) => hostLossOf(record) !== undefined).map(({ record }) => record.name);
  if (lost.length * 2 <= pds.length) return EMPTY_PLAN;
  return blocked(
    "nodes",
    `PD has no quorum: bring back the nodes of ${lost.join(", ")}; if they are permanently lost, run kubectl rhea recover ${desired.name} --reset-pd`,
  );
}

/**
 * Retains the volume of a store that a forced recovery has removed, since it may be a region's only other copy.
 * Undefined if it may be deleted.
 */
export function retainVolume({ record, pd }: ClassifiedStore, { regions }: PdView): PlanPart | undefined {
  const { name, directory, process } = record;
  if (pd?.drainOrigin !== "recovery" || directory === "missing" || directory === "terminating") return undefined;
  if (regions.length > 0 && regions.every(({ isFullyReplicated }) => isFullyReplicated)) return undefined;
  const reason = "a recovery declared it lost";
  const advice =
    "its volume is kept until all regions are fully replicated; delete it yourself if a new store needs the space";
  // A crashing or pending pod holds resources that its replacement may need.
  const hasIdlePod = process.kind === "exited" || process.kind === "pending";
  return joinParts(
    hasIdlePod
      ? act({ kind: "stopProcess", name, reason, proof: "it is a tombstone in PD", undo: "none needed" })
      : EMPTY_PLAN,
    blocked(name, `${reason}: ${advice}`, { isWaiting: true }),
  );
}
