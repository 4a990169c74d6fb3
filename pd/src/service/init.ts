/**
 * Keeps a PD that has started empty from beginning a cluster by itself, because its volume may only be unmounted or
 * lost. The wait is a record, so it outlasts restarts and changes of the leader, and older clusters never have it.
 */
import { RheaError, type Logger } from "@rhea/common";
import type { InitClusterResponseInit } from "@rhea/proto";
import { FIRST_ID, type PersistedState, type Records } from "../metadata/index.js";
import type { Coordinator } from "./coordinator.js";

/** `await`: empty metadata waits for InitCluster. `done`: this start takes the place of that call. */
export type InitMode = "await" | "done";

const WAITING =
  "PD has started without data: to begin a new cluster, run rheactl init; " +
  "if the cluster exists, check PD's dataDir and that its volume is mounted, or rebuild PD";

/** Begins or ends the wait, before a new leader serves. */
export async function withInitMode(
  records: Records,
  state: PersistedState,
  { init, logger }: { readonly init?: InitMode | undefined; readonly logger: Logger },
): Promise<PersistedState> {
  // Every store and every member that has joined has taken an ID.
  const isEmpty = state.idEnd === FIRST_ID && state.bootstrap === undefined;
  const awaitsInit = init !== "done" && (state.awaitsInit || (init === "await" && isEmpty));
  if (awaitsInit !== state.awaitsInit) await records.saveAwaitsInit(awaitsInit);
  if (awaitsInit && state.loss === undefined) logger.log("warn", WAITING);
  return { ...state, awaitsInit };
}

/** A rebuild is an administrator's decision too. */
const isWaiting = ({ awaitsInit, loss }: Coordinator): boolean => awaitsInit && loss.state === undefined;

/** Throws NOT_BOOTSTRAPPED during the wait. */
export function requireInitialized(coordinator: Coordinator): void {
  if (isWaiting(coordinator)) throw new RheaError("NOT_BOOTSTRAPPED", WAITING);
}

/** Ends the wait; durable when it resolves. */
export async function initCluster(coordinator: Coordinator): Promise<InitClusterResponseInit> {
  if (!isWaiting(coordinator)) return { wasInitialized: true };
  await coordinator.records.saveAwaitsInit(false);
  coordinator.awaitsInit = false;
  coordinator.logger.log("info", "a new cluster is initialized", { clusterId: coordinator.clusterId });
  return { wasInitialized: false };
}
