/**
 * Finds the stores of a cluster that may have lost its quorum, and collects their reports. This changes nothing. A lost
 * store is banned for good, so a store that answers or is connected to PD is never accepted as lost. A report has a
 * `marker` while its store is in recovery mode.
 */
import { RheaError, sleep, toLatin1, callOnce, type Environment, type RpcMethod } from "@rhea/common";
import { PdMethods, RecoveryMethods, StoreState, type Store, type StoreReport } from "@rhea/proto";
import type { PdClient } from "../admin/pd-client.js";
import type { RecoveryOptions } from "./api.js";
import { END, type Replica } from "./plan.js";

/** A store that stays unreachable for this long is down. */
const UNREACHABLE_MS = 5_000;
const REPORT_MS = 5_000;
export const POLL_MS = 200;

export interface Dependencies extends Pick<Environment, "net" | "scheduler" | "clock"> {
  readonly pd: PdClient;
  /** For each call to PD. */
  readonly timeoutMs: number;
}

export type Report = StoreReport & { readonly store: Store };

export interface ClusterReports {
  /** The reports of all survivors, by store id. */
  readonly reports: readonly Report[];
  readonly lost: readonly Store[];
  readonly tombstones: readonly Store[];
  /** The stores that are connected to PD. */
  readonly connected: readonly number[];
  readonly recordsLost: boolean;
}

export const refusal = (why: string): RheaError => new RheaError("OPERATION_REFUSED", `cannot recover: ${why}`);

/** Calls a store once, on a new connection, because stores restart during a recovery. */
export async function callStore<Init, Request, ResponseInit, Response>(
  { net, pd }: Dependencies,
  { storeId, address }: Store,
  method: RpcMethod<Init, Request, ResponseInit, Response>,
  request: NoInfer<Init>,
  timeoutMs: number,
): Promise<Response> {
  return callOnce(net, address, method, { ...request, clusterId: pd.header.clusterId, storeId }, timeoutMs);
}

/** Collects a report from each store. Without `named`, the unreachable ones count as lost. */
export async function collectReports(
  dependencies: Dependencies,
  named: RecoveryOptions["lost"],
): Promise<ClusterReports> {
  const collected = await pollStores(dependencies, named);
  requireLost(collected, named);
  return collected;
}

/** Waits a few seconds for unreachable stores, unless they are `named`. */
export async function pollStores(dependencies: Dependencies, named?: RecoveryOptions["lost"]): Promise<ClusterReports> {
  const { clock, scheduler } = dependencies;
  let untilMs: number | undefined;
  for (;;) {
    const { stores, connected, recordsLost } = await locate(dependencies);
    untilMs ??= clock.monotonicMs() + UNREACHABLE_MS;
    const isLate = clock.monotonicMs() >= untilMs;
    const tombstones = stores.filter(({ state }) => state === StoreState.STORE_TOMBSTONE);
    const { reports, unreachable } = await collect(dependencies, stores);
    const isExpected = (store: Store): boolean => isAmong(store, named) && !connected.includes(store.storeId);
    if (isLate || (reports.length > 0 && unreachable.every(isExpected)))
      return { reports, lost: unreachable, tombstones, connected, recordsLost };
    await sleep(scheduler, POLL_MS);
  }
}

const isAmong = ({ storeId, name }: Store, named: RecoveryOptions["lost"] = []): boolean =>
  named.some((one) => one === name || String(one) === String(storeId));

function requireLost(collected: ClusterReports, named: RecoveryOptions["lost"]): void {
  const { reports, lost, tombstones, connected } = collected;
  if (reports.length === 0) throw refusal("no store answers: start the surviving stores, or restore a backup");
  for (const one of named ?? []) {
    if ([...lost, ...tombstones].some((store) => isAmong(store, [one]))) continue;
    if (reports.some(({ store }) => isAmong(store, [one])))
      throw refusal(`store ${one} is running: stop it permanently, or do not name it as lost`);
    throw new RheaError("NOT_FOUND", `store ${one}: no store has this name or id: see rheactl stores`);
  }
  for (const store of lost) {
    const { storeId, name, address } = store;
    if (connected.includes(storeId))
      throw refusal(
        `store ${name} is connected to PD, but does not answer at ${address}: make it reachable, or stop it`,
      );
    // A survivor of an interrupted recovery may hold the only replicas by now, so it is never proposed as lost.
    const wasSurvivor = reports.some(({ marker }) => marker?.survivors.includes(storeId));
    if ((named !== undefined || wasSurvivor) && !isAmong(store, named))
      throw refusal(`store ${name} does not answer at ${address}: start it, or name it with --lost`);
  }
}

/** Asks PD for the stores' latest addresses. */
export function locate({ pd, timeoutMs }: Dependencies) {
  return pd.call(PdMethods.LocateStores, { header: pd.header }, { timeoutMs }).catch((cause: unknown) => {
    const { code, message } = RheaError.from(cause);
    if (code !== "DEADLINE_EXCEEDED") throw cause;
    const advice =
      "If most of its members are lost or stale, delete the data of all of them, start one with " +
      `--initial-state lost --cluster-id ${pd.header.clusterId || "ID"} at its old address (the operator does that itself), and run recover again`;
    throw new RheaError("UNAVAILABLE", `a recovery needs PD's leader. ${advice}. ${message}`, { cause });
  });
}

/** Also asks the stores that only other stores know, since PD's metadata may be old or lost. */
async function collect(dependencies: Dependencies, listed: readonly Store[]) {
  const seen = new Set(listed.map(({ storeId }) => storeId));
  const reports: Report[] = [];
  const unreachable: Store[] = [];
  const fetchReport = async (store: Store): Promise<void> => {
    const report = await callStore(dependencies, store, RecoveryMethods.Report, {}, REPORT_MS).catch(
      (thrown: unknown) => {
        const error = RheaError.from(thrown);
        const isReplaced = error.code === "NOT_FOUND" || error.code === "CLUSTER_MISMATCH";
        if (!isReplaced && !isTransient(error)) throw error;
        unreachable.push(store);
        return undefined;
      },
    );
    if (report === undefined) return;
    reports.push({ ...report, store: report.store ?? store });
    const others = report.knownStores.filter(({ storeId }) => !seen.has(storeId));
    for (const { storeId } of others) seen.add(storeId);
    // Stores also set diskLost for a stale disk whose data is still needed.
    await Promise.all(others.map((other) => fetchReport({ ...other, diskLost: false })));
  };
  await Promise.all(listed.filter(({ state }) => state !== StoreState.STORE_TOMBSTONE).map(fetchReport));
  return { reports: reports.sort((a, b) => a.store.storeId - b.store.storeId), unreachable };
}

export const isTransient = ({ code, retryable }: RheaError): boolean =>
  retryable || code === "DEADLINE_EXCEEDED" || code === "CANCELLED";

/** All reported replicas, in the planner's form. */
export function replicasOf(reports: readonly Report[]): Replica[] {
  return reports.flatMap(({ store: { storeId }, replicas }) =>
    replicas.flatMap(({ region, ...replica }) => {
      if (!region?.epoch) return [];
      const { regionId, epoch, peers } = region;
      const start = toLatin1(region.startKey);
      // A replica without a record has no range.
      const end = epoch.version === 0 ? "" : toLatin1(region.endKey) || END;
      return { ...replica, ...epoch, storeId, regionId, peers, start, end };
    }),
  );
}
