import { describeRebalancing, isLive } from "@rhea/proto";
import { exactQuantity, type RolloutStatus } from "@rhea/resources";
import type { PdMemberStatus, PlannedAction, RheaClusterStatus, StoreStatus } from "../../api/index.js";
import { describeStep, type PlanPart } from "../action.js";
import type { Scaling } from "../scaling/autoscale.js";
import { spreadCondition, type Colocation } from "../placement/colocation.js";
import { makeConditions, type ConditionInput, type ConditionWithoutTime } from "./conditions.js";
import { describeDiskFull } from "./disk-space.js";
import { isConnecting, isMember, isResponsive, type Context, type ClassifiedStore } from "../health/store-health.js";
import { pdQuorum, type ClassifiedPd } from "../health/pd-health.js";
import { earlierOomKill, passesReadiness } from "../health/member-state.js";
import { convergenceOf, hasNoReadyPod } from "./convergence.js";
import { describeSlowStores } from "./slow-stores.js";

/**
 * The part of a RheaCluster's status that the planner computes. It is stable while the cluster is. The platform adds
 * timestamps, ids, endpoints and certificates.
 */
export interface PlannedStatus {
  readonly observedGeneration: number;
  readonly conditions: readonly ConditionWithoutTime[];
  /** Stores that serve, apart from those that are leaving. */
  readonly replicas: number;
  readonly wantedReplicas: number;
  readonly pd: NonNullable<RheaClusterStatus["pd"]> & {
    readonly members: number;
    readonly list: readonly PdMemberStatus[];
  };
  readonly stores: readonly StoreStatus[];
  readonly regions?: NonNullable<RheaClusterStatus["regions"]>;
  readonly rebalancing?: string;
  readonly plan: readonly PlannedAction[];
  readonly rollout: RolloutStatus;
  /** Added by the platform. */
  readonly backup?: NonNullable<RheaClusterStatus["backup"]>;
  readonly standby?: NonNullable<RheaClusterStatus["standby"]>;
  /** The image of all processes; absent while they differ. */
  readonly image?: string;
  readonly autoscale?: { readonly wantedStores: number; readonly regionsPerStore?: number; readonly message: string };
}

/**
 * Describes the cluster and what is about to happen to it. Pure. Messages must hold no elapsed times, because each
 * change is a status write.
 */
export function makeStatus(
  context: Context,
  scaling: Scaling,
  part: PlanPart,
  colocation: Colocation | undefined,
  rollout: RolloutStatus,
): PlannedStatus {
  const { desired, view, stores, pds } = context;
  const regions = view && {
    total: view.regions.length,
    underReplicated: view.regions.filter(({ isUnderReplicated }) => isUnderReplicated).length,
    noQuorum: view.regions.filter(({ hasQuorum }) => !hasQuorum).length,
  };
  const rebalancing = rebalancingOf(context);
  const leader = view?.members.find(({ isLeader }) => isLeader)?.name;
  const images = new Set([...stores, ...pds].flatMap(({ record: { image } }) => (image === undefined ? [] : [image])));
  const [image] = images;
  const message = view === undefined ? pdMessage(context) : undefined;
  return {
    observedGeneration: desired.generation,
    conditions: [
      ...makeConditions(conditionInput(context, scaling, part, regions, rollout)),
      ...(context.observed.schedulableHosts === undefined ? [] : [spreadCondition(colocation, desired.generation)]),
    ],
    replicas: servingStores(context).filter(isMember).length,
    wantedReplicas: scaling.wanted,
    rollout,
    pd: {
      ready: view !== undefined,
      members: pds.filter(({ record }) => record.process.kind === "running").length,
      ...(leader === undefined ? {} : { leader }),
      ...(message === undefined ? {} : { message }),
      hasLostData: context.observed.view?.recordsLost !== undefined,
      list: pds.map(pdStatus),
    },
    stores: stores.map((store) => ({
      ...storeStatus(store),
      ...(isReadyWithoutPd(store, context) ? READY_WITHOUT_PD : {}),
    })),
    ...(regions === undefined ? {} : { regions }),
    ...(rebalancing === undefined ? {} : { rebalancing }),
    plan: part.actions.map((action) => ({
      action: describeStep(action),
      reason: action.reason,
      proof: action.proof,
      undo: action.undo,
    })),
    ...(image === undefined || images.size > 1 ? {} : { image }),
    ...(scaling.state === undefined
      ? {}
      : {
          autoscale: {
            wantedStores: scaling.wanted,
            ...(scaling.regionsPerStore === undefined ? {} : { regionsPerStore: scaling.regionsPerStore }),
            message: scaling.message ?? "",
          },
        }),
  };
}

function conditionInput(
  context: Context,
  scaling: Scaling,
  part: PlanPart,
  regions: PlannedStatus["regions"],
  rollout: RolloutStatus,
): ConditionInput {
  const { desired, pds, view } = context;
  const livePds = pds.filter(({ health }) => health.kind === "live").length;
  const wantedPds = context.observed.host === undefined ? desired.pdReplicas : 0;
  const rebalancing = rebalancingOf(context);
  const quorum = view && pdQuorum(view);
  return {
    generation: desired.generation,
    mode: desired.mode,
    rollout,
    isSuspended: desired.suspend,
    isDeleted: context.observed.guests?.isHostDeleted === true,
    hasView: view !== undefined,
    isPartial: view?.isPartial === true,
    awaitsStores: view?.awaitsStores === true,
    regions,
    isPdHealthy: quorum === undefined ? undefined : quorum.healthy >= quorum.needed,
    convergence: convergenceOf(context, scaling, part.actions),
    diskFull: describeDiskFull(context),
    actions: part.actions,
    blocked: part.blocked,
    counts: [
      ...(view?.awaitsStores === true && regions?.noQuorum !== 0
        ? ["PD's new leader has yet to hear from stores"]
        : []),
      view === undefined && !desired.suspend
        ? countsWithoutPd(context, scaling.wanted)
        : countStores(context, scaling.wanted),
      ...describeSlowStores(view?.stores ?? []),
      ...(hasNoReadyPod(context) ? ["no store pod is ready"] : []),
      ...(view === undefined || (wantedPds <= 1 && pds.length <= 1)
        ? []
        : [`${livePds} of ${desired.pdReplicas} PD members serving`]),
      ...(regions === undefined
        ? []
        : [
            `${regions.total} ${regions.total === 1 ? "region" : "regions"}, ${regions.underReplicated} under-replicated, ${regions.noQuorum} without a quorum`,
          ]),
      ...(rebalancing === undefined ? [] : [`rebalancing: ${rebalancing}`]),
    ].join("; "),
  };
}

/**
 * The stores that the dashboard shows as up, unless the platform knows already that one has stopped. Without PD, those
 * that pass their readiness probe.
 */
function servingStores(context: Context): readonly ClassifiedStore[] {
  const { stores, view, now } = context;
  return stores.filter((store) => {
    const { pd, health } = store;
    if (pd === undefined) return isReadyWithoutPd(store, context);
    if (health.kind !== "live" && !isResponsive(store)) return false;
    const isAboutToConnect = view?.awaitsStores === true || isConnecting(store, now);
    return isAboutToConnect || isLive({ ...pd, connected: pd.isConnected, lastHeartbeatMsAgo: pd.heartbeatMsAgo });
  });
}

/** Counts the stores that PD lists, as the dashboard and `rheactl stores` do, and then those to come and to go. */
function countStores(context: Context, wanted: number): string {
  const listed = context.stores.filter(({ pd, health }) => pd !== undefined && health.kind !== "removed");
  if (listed.length === 0) return `0 of ${wanted} stores serving`;
  const staying = Math.min(wanted, listed.filter(isMember).length);
  const changes = Object.entries({ joining: wanted - staying, leaving: listed.length - staying });
  const more = changes.map(([change, count]) => (count === 0 ? "" : `, ${count} ${change}`)).join("");
  return `${servingStores(context).length} of ${listed.length} stores serving${more}`;
}

function rebalancingOf({ view }: Context): string | undefined {
  if (view === undefined) return undefined;
  return describeRebalancing(
    view.operations,
    view.stores.filter(({ state }) => state !== "tombstone").map(({ regionCount }) => regionCount),
  );
}

const READY_WITHOUT_PD = { state: "Up", ready: true, message: "its pod is ready; PD cannot confirm it" } as const;

/**
 * Stores serve without PD, so the status falls back to their probes. For the plan, such a store is still `starting`.
 */
function isReadyWithoutPd(store: ClassifiedStore, { view }: Context): boolean {
  return view === undefined && store.health.kind === "starting" && passesReadiness(store);
}

function countsWithoutPd({ observed, stores }: Context, wanted: number): string {
  const pd = observed.view?.recordsLost === undefined ? "PD is not responding" : "PD has lost its data";
  const total = Math.max(wanted, stores.length);
  return observed.schedulableHosts === undefined
    ? `${pd}; ${stores.filter(({ record }) => record.process.kind === "running").length} of ${total} stores are running`
    : `${pd}; ${stores.filter(passesReadiness).length} of ${total} store pods are ready`;
}

function pdMessage({ observed, pds }: Context): string {
  if (observed.host === undefined && !pds.some(({ record }) => record.process.kind === "running"))
    return "it is not running";
  if (observed.view?.recordsLost !== undefined) return "it has lost its data: see Blocked";
  return observed.view === undefined ? "it has not responded yet" : "it has stopped responding";
}

function pdStatus({ record, member, health }: ClassifiedPd): PdMemberStatus {
  const learner =
    health.kind === "starting" && member?.isVoter === false ? "it is catching up as a learner" : undefined;
  const message = "why" in health ? health.why : (learner ?? earlierOomKill(record));
  return {
    name: record.name,
    ...(member === undefined ? {} : { id: member.memberId }),
    state: STATES[health.kind],
    ready: health.kind === "live",
    ...(message === undefined ? {} : { message }),
  };
}

function degradationOf(pd: ClassifiedStore["pd"]): string | undefined {
  if (pd?.isLowOnSpace) return "it is low on disk space";
  return pd?.slowness === undefined ? undefined : `it has a ${pd.slowness}`;
}

function storeStatus({ record, pd, health }: ClassifiedStore): StoreStatus {
  const message =
    "why" in health
      ? health.why
      : health.kind === "draining"
        ? (pd?.drainBlocked ?? "")
        : (degradationOf(pd) ?? earlierOomKill(record) ?? "");
  return {
    name: record.name,
    state: STATES[health.kind],
    ready: health.kind === "live",
    ...(pd === undefined
      ? {}
      : {
          id: pd.storeId,
          leaders: pd.leaderCount,
          regions: pd.regionCount,
          pendingPeers: pd.pendingPeerCount,
        }),
    ...(health.kind === "draining" && pd !== undefined ? { drainedRatio: pd.drainedRatio } : {}),
    ...(record.volume === undefined ? {} : { volumeSize: exactQuantity(record.volume.capacityBytes) }),
    ...(record.host === undefined ? {} : { node: record.host.name }),
    ...(record.version === undefined ? {} : { version: record.version }),
    ...(message === "" ? {} : { message }),
  };
}

/**
 * The values must be in the CRDs' enums. Dead is also read back from the status: by new-claims.ts to recognize a
 * repair, and by `kubectl rhea recover` to count PD's lost disks.
 */
const STATES = {
  live: "Up",
  starting: "Starting",
  silent: "Silent",
  pending: "Pending",
  down: "Down",
  dead: "Dead",
  draining: "Draining",
  removed: "Removed",
} as const;
