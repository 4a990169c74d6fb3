/** Chooses the number of gateways from their load, much as a HorizontalPodAutoscaler does. Pure. */
import type { DesiredGateway, DesiredGatewayAutoscale } from "../../api/index.js";
import type { GatewayLoad, GatewayPod, Observed } from "../observed.js";

/** Load may exceed the target by this factor before a gateway is added, so that noise does not add and remove it. */
const TOLERANCE = 1.1;

/** What one decision leaves for the next. Its loss only delays a scale-in. */
export interface GatewayScaleState {
  /** Since when fewer gateways would have done without a break, and the most that were needed meanwhile. */
  readonly low?: { readonly sinceMs: number; readonly needed: number };
}

export interface GatewayScaleInput {
  readonly autoscale: DesiredGatewayAutoscale;
  /** The Deployment's. */
  readonly replicas: number;
  readonly pods: readonly GatewayPod[];
  /** Connections stay in their zone, so only a gateway there can take load from another. */
  readonly isZonal: boolean;
  readonly state: GatewayScaleState;
  readonly now: number;
}

export interface GatewayScale {
  readonly replicas: number;
  /** Why the number changes; absent if it does not. */
  readonly reason?: string;
  readonly state: GatewayScaleState;
}

export function scaleGateways(input: GatewayScaleInput): GatewayScale {
  const { autoscale, replicas, pods, state, now } = input;
  const { minReplicas, maxReplicas, scaleInDelayMs } = autoscale;
  const bounded = (count: number) => Math.min(maxReplicas, Math.max(minReplicas, count));
  const unchanged = { replicas, state: {} };
  if (bounded(replicas) !== replicas)
    return { replicas: bounded(replicas), reason: `the bounds are ${minReplicas} and ${maxReplicas}`, state: {} };

  // A gateway that does not answer only hides load, so what is known can prove that more are needed.
  const more = bounded(neededFor(input, TOLERANCE));
  if (more > replicas) return { replicas: more, reason: describeLoad(pods), state: {} };

  const measured = pods.filter(({ load }) => load?.busyRatio !== undefined);
  const isLoadKnown = measured.length > 0 && !pods.some((pod) => isReady(pod) && !measured.includes(pod));
  if (!isLoadKnown) return unchanged;

  const needed = bounded(neededFor(input, 1));
  if (needed >= replicas) return unchanged;

  const low = { sinceMs: state.low?.sinceMs ?? now, needed: Math.max(needed, state.low?.needed ?? 0) };
  const hasLasted = now - low.sinceMs >= scaleInDelayMs;
  if (!hasLasted) return { replicas, state: { low } };

  return { replicas: Math.min(replicas, low.needed), reason: describeLoad(pods), state: {} };
}

/**
 * Divides the total load by the target, so a load that stays on one gateway adds no others without end. The scheduler
 * spreads gateways evenly, so a zone gets a second one only if every zone does.
 */
function neededFor({ autoscale, pods, isZonal }: GatewayScaleInput, tolerance: number): number {
  const countFor = (some: readonly GatewayPod[]) => {
    const byTime = sumOf(some, "busyRatio") / autoscale.targetBusyRatio;
    const byWatches = sumOf(some, "watches") / autoscale.targetWatches;
    return Math.ceil(Math.max(byTime, byWatches) / tolerance);
  };
  const zonal = isZonal ? pods.filter(({ zone }) => zone !== undefined) : [];
  const zones = [...Map.groupBy(zonal, ({ zone }) => zone).values()];
  const perZone = Math.max(0, ...zones.map(countFor));
  return Math.max(countFor(pods), perZone > 1 ? perZone * zones.length : 0);
}

function describeLoad(pods: readonly GatewayPod[]): string {
  const count = pods.filter(({ load }) => load !== undefined).length;
  const percent = Math.round((100 * sumOf(pods, "busyRatio")) / count);
  return `on average, a gateway is ${percent}% busy and has ${Math.round(sumOf(pods, "watches") / count)} watches`;
}

function sumOf(pods: readonly GatewayPod[], key: keyof GatewayLoad): number {
  return pods.reduce((sum, { load }) => sum + (load?.[key] ?? 0), 0);
}

function isReady({ process }: GatewayPod): boolean {
  return process.kind === "running" && process.isReady === true;
}

/**
 * Kubernetes sends a zone's connections to its gateways until their node is marked NotReady, which takes most of a
 * minute. By default they therefore stay in their zone only while every zone with a ready gateway has a second one.
 */
export function trafficDistributionOf(
  { service }: Pick<DesiredGateway, "service">,
  gateways: Observed["gateways"],
): NonNullable<DesiredGateway["service"]["trafficDistribution"]> {
  const pods = typeof gateways === "object" ? gateways.pods : [];
  const zones = [...Map.groupBy(pods.filter(isReady), ({ zone }) => zone).values()];
  const isRedundant = zones.length > 1 && zones.every(({ length }) => length > 1);
  return service.trafficDistribution ?? (isRedundant ? "PreferSameZone" : "None");
}
