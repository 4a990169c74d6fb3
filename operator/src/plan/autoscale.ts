import type { AutoscaleDemand, DesiredCluster } from "../api/resolve.js";
import { defined } from "../defined.js";
import { isMember, type Context } from "./store-health.js";
import { outdatedOf } from "./member-state.js";
import type { AutoscaleMemory, MemberRecord, Observed } from "./observed.js";
import { LOW_RATIO, judgePressure } from "./pressure.js";

/** How many stores are wanted now, and why. */
export interface Scaling {
  readonly wanted: number;
  /** With autoscaling: to be handed back at the next look. */
  readonly memory?: AutoscaleMemory & { readonly wanted: number };
  readonly regionsPerStore?: number;
  readonly message?: string;
  /** The signal, if queueing delay or memory has just raised the number. */
  readonly cause?: string;
}

/**
 * Decides the wanted number of stores: `stores.replicas`, or with `stores.autoscale` what the regions need. It begins with the stores that are
 * there and changes by steps: out when there are more regions per store than the target; in when, for `scaleInDelaySeconds` without a break, fewer
 * stores would have at most 80 % of the target. Queueing delay or memory above its target for `scaleOutDelaySeconds` adds one store.
 * It stands aside while anything is unhealthy or under way.
 */
export function decideScaling(context: Context): Scaling {
  const { desired, view, observed, now } = context;
  const { autoscale } = desired;
  if (autoscale === undefined) return { wanted: desired.storeReplicas };
  const before = wantedBefore(context, autoscale);
  const { lowSinceMs: lowBefore, highSinceMs: highBefore, lastScaleMs } = observed.autoscale ?? {};
  const memoryOf = (lowSinceMs: number | undefined, highSinceMs: number | undefined) => ({
    wanted: before,
    ...defined({ lowSinceMs, highSinceMs, lastScaleMs }),
  });
  if (view === undefined || view.isPartial === true) {
    return {
      wanted: before,
      memory: memoryOf(lowBefore, highBefore),
      message: "on hold: PD is not responding, or does not know all regions",
    };
  }
  const peers = view.regions.reduce((sum, region) => sum + region.peers.length, 0);
  const regionsPerStore = Math.round((peers / Math.max(1, before)) * 10) / 10;
  const reports = context.stores.filter(isMember).map(({ pd }) => pd?.pressure);
  const pressure = judgePressure(reports, autoscale);
  const fewer = Math.max(fewerStores(peers, before, autoscale, desired), pressure.enough);
  const isHigh = pressure.isHigh && reports.length === before && before < autoscale.maxReplicas;
  const memory = memoryOf(fewer < before ? (lowBefore ?? now) : undefined, isHigh ? (highBefore ?? now) : undefined);
  const signal = pressure.message === undefined ? "" : `; ${pressure.message}`;
  const load = `${peers} peers on ${before} stores, target ${autoscale.targetRegionsPerStore} per store${signal}`;
  const stay = (message: string): Scaling => ({ wanted: before, memory, regionsPerStore, message });
  const change = (wanted: number, why: string): Scaling => {
    const message = `${load}: ${wanted} stores desired; ${why}`;
    if (autoscale.mode === "Plan") return stay(`${message}; autoscale.mode is Plan: no action taken`);
    if (desired.mode !== "Reconcile") return { ...stay(message), wanted };
    return { wanted, memory: { wanted, lastScaleMs: now }, regionsPerStore, message };
  };
  const obstacle = obstacleOf(context, before);
  if (obstacle !== undefined) return stay(`${load}; on hold: ${obstacle}`);
  const isCoolingDown = lastScaleMs !== undefined && now - lastScaleMs < autoscale.cooldownMs;
  const needed = Math.min(autoscale.maxReplicas, Math.ceil(peers / autoscale.targetRegionsPerStore));
  if (needed > before) {
    if (isCoolingDown) return stay(`${load}: ${needed} are needed; waiting for the cooldown`);
    return change(Math.min(needed, before + autoscale.maxStep), "the target is exceeded");
  }
  if (memory.highSinceMs !== undefined) {
    if (now - memory.highSinceMs < autoscale.scaleOutDelayMs) return stay(`${load}; waiting for scaleOutDelaySeconds`);
    if (isCoolingDown) return stay(`${load}; waiting for the cooldown`);
    if (view.operations.some(({ kind, isRunning }) => isRunning && kind === "balance-keyspace"))
      return stay(`${load}; waiting for PD to finish moving keyspaces`);
    return { ...change(before + 1, "it has lasted for scaleOutDelaySeconds"), ...defined({ cause: pressure.message }) };
  }
  if (memory.lowSinceMs === undefined) {
    const isAtLimit = pressure.isHigh || peers > before * autoscale.targetRegionsPerStore;
    return stay(isAtLimit ? `${load}: more than the target, but maxReplicas is reached` : load);
  }
  if (now - memory.lowSinceMs < autoscale.scaleInDelayMs) {
    return stay(`${load}: ${fewer} would do; waiting for scaleInDelaySeconds`);
  }
  if (isCoolingDown) return stay(`${load}: ${fewer} would do; waiting for the cooldown`);
  return change(fewer, `the remaining stores have at most ${LOW_RATIO * 100} % of the target`);
}

/** The number that holds until it is changed here: that of the last look, else the stores that are there, else `stores.replicas`; within the limits. */
function wantedBefore({ observed, stores, desired }: Context, { minReplicas, maxReplicas }: AutoscaleDemand): number {
  const present = stores.filter((store) => isMember(store) || store.verdict.kind === "dead").length;
  const wanted = observed.autoscale?.wanted ?? (isNew(observed) || present === 0 ? desired.storeReplicas : present);
  return Math.min(maxReplicas, Math.max(minReplicas, wanted));
}

function isNew({ pds, stores, host }: Observed): boolean {
  const first: readonly MemberRecord[] = host === undefined ? pds : stores;
  return first.every(({ initialised }) => !initialised);
}

/** The least number of stores, at most `maxStep` fewer, that stays well below the target. */
function fewerStores(
  peers: number,
  before: number,
  { minReplicas, maxStep, targetRegionsPerStore }: AutoscaleDemand,
  { regionReplicas }: DesiredCluster,
): number {
  const enough = Math.ceil(peers / (LOW_RATIO * targetRegionsPerStore));
  return Math.min(before, Math.max(enough, before - maxStep, minReplicas, regionReplicas));
}

/** Why the load cannot be judged now, or must not be answered. */
function obstacleOf({ stores, view }: Context, wanted: number): string | undefined {
  const short = (view?.regions ?? []).filter(({ isFullyReplicated }) => !isFullyReplicated).length;
  const unwell = stores.filter(({ verdict }) => verdict.kind !== "live").map(({ record }) => record.name);
  const members = stores.filter(isMember).length;
  const outdated = stores.filter(({ record }) => outdatedOf(record.process) !== undefined).length;
  if (view?.isBootstrapped !== true) return "the cluster is not bootstrapped";
  if (unwell.length > 0) return `${unwell.join(", ")} ${unwell.length === 1 ? "is" : "are"} leaving or not serving`;
  if (short > 0) return `${short} of ${view.regions.length} regions are degraded`;
  if (members !== wanted) return `${members} of ${wanted} stores exist`;
  return outdated > 0 ? `${outdated} stores need a restart for changed settings` : undefined;
}
