/**
 * The gateways' part of a rollout, which follows the members'. It has two steps, each of which can be held:
 *
 *     canary   one more gateway, in a Deployment of its own, has the change and gets its share of the connections
 *     all      the canary is removed, and the gateways' Deployment replaces its pods
 *
 * Each Deployment has one revision, so a lost pod returns with the one that it had. A revert or a mere restart has no
 * canary and waits for nothing.
 */
import { defined } from "../../defined.js";
import { POD_GRACE_MS } from "../health/member-state.js";
import type { Context } from "../health/store-health.js";
import type { GatewayDeployment, GatewayPod, Observed, ObservedGateways } from "../observed.js";
import { approvalHoldOf } from "./holds.js";
import { impairmentsOf } from "./impairments.js";
import { failureIn, type GatewayProgress, type Revision, type Rollout, type RolloutState } from "./record.js";
import { isChange, isSameRevision } from "./revisions.js";

/** What the platform makes of the gateways' Deployments. */
export interface GatewayTarget {
  /** The revision of the main Deployment. `unchanged`: the one that it has. */
  readonly main: Revision | "spec" | "unchanged";
  /** A canary always has the spec's revision. */
  readonly hasCanary: boolean;
}

export function gatewayTargetOf(rollout: Rollout, gateways: Observed["gateways"]): GatewayTarget {
  if (failureIn(rollout) !== undefined) return { main: gatewayChangeOf(rollout) ?? "unchanged", hasCanary: false };
  const reached = rollout.gateways?.reached;
  if (reached !== "all") return { main: "unchanged", hasCanary: reached === "canary" };

  const servesAlone =
    typeof gateways === "object" && gateways.canary !== undefined && gateways.main.readyReplicas === 0;
  return { main: "spec", hasCanary: servesAlone };
}

/** The gateways' final revision, if the spec changes it. */
export function gatewayChangeOf({ gateways }: Rollout): Revision | undefined {
  return isChange(gateways?.final) ? gateways?.final : undefined;
}

/** Undefined without gateways, and while their Deployments cannot be read. */
export function knownGateways({ observed: { gateways } }: Context): ObservedGateways | undefined {
  return gateways === "unknown" ? undefined : gateways;
}

/** The progress with which a new rollout begins. As for members, an image that has reached all of them is final. */
export function beginGateways(context: Context): GatewayProgress | undefined {
  const before = context.rollout.gateways;
  if (before === undefined) return undefined;
  const present = knownGateways(context)?.main.revision ?? before.final;
  const hasNewImage = before.reached === "all" && before.hasServed && imageOf(present) !== imageOf(before.final);
  const isImageFinal = hasNewImage && failureIn(context.rollout) === undefined && before.final.outdated !== undefined;
  return { ...untouched(isImageFinal ? present : before.final), baseline: before.baseline };
}

/** Brings the facts up to date. Undefined while the spec changes nothing about the gateways. */
export function trackGateways(context: Context): GatewayProgress | undefined {
  const { observed, rollout, desired } = context;
  const { gateways, wallMs } = observed;
  if (gateways === "unknown") return rollout.gateways;
  // The platform creates a lost Deployment again from the record.
  if (gateways === undefined) return desired.gateway && rollout.gateways;

  const isUnconcerned = rollout.gateways === undefined && gateways.main.revision.outdated === undefined;
  if (isUnconcerned) return undefined;

  const known = rollout.gateways ?? untouched(gateways.main.revision);
  if (failureIn(rollout) !== undefined) return known;

  const { sinceMs = wallMs, soakStartMs, ...before } = withAdopted(known, gateways);
  const suspects = suspectsOf(before.final, gateways, rollout.state);
  const crashes = suspects.reduce((sum, pod) => sum + newCrashesOf(pod, before.exits), before.crashes);
  const hasServed = before.hasServed || serves(before.reached, gateways);
  // A pod that is never created says nothing about its revision.
  const lacksQuota = deploymentOf(before.reached, gateways)?.lacksQuotaSinceMs !== undefined;
  const hasDeadline = before.reached !== "none" && !hasServed && !lacksQuota && !desired.suspend;
  const soakedSinceMs = crashes > before.crashes || desired.suspend ? undefined : soakStartMs;
  return {
    ...before,
    hasServed,
    crashes,
    exits: Object.fromEntries(suspects.map((pod) => [pod.name, exitsOf(pod)?.count ?? before.exits[pod.name] ?? 0])),
    baseline: baselineOf(before, gateways, context.now),
    ...defined({
      sinceMs: hasDeadline ? sinceMs : undefined,
      soakStartMs: soakedSinceMs ?? (serves("canary", gateways) ? wallMs : undefined),
    }),
  };
}

/** Takes the next step, or holds it. Undefined once all gateways serve with the spec's revision. */
export function turnToGateways(context: Context): Rollout | undefined {
  const { rollout, desired } = context;
  const progress = rollout.gateways;
  if (progress === undefined) return undefined;

  const isDone = progress.reached === "all" && progress.hasServed;
  if (isDone) return undefined;

  const name = `${desired.name}-gateway`;
  const wereHeld = rollout.state.phase === "Held" && rollout.state.member.startsWith(name);
  // Another reason for the hold would clear Ready.
  if (wereHeld && context.observed.gateways === "unknown") return rollout;

  const gateways = knownGateways(context);
  if (gateways === undefined) return { ...rollout, state: { phase: "Held", member: name, reason: "Blocked" } };

  const updating = (step: GatewayProgress): Rollout => {
    const member = step.reached === "canary" ? gateways.canaryName : gateways.name;
    return { ...rollout, gateways: step, state: { phase: "Updating", member } };
  };
  const awaitsProof = progress.reached !== "none" && !progress.hasServed;
  if (awaitsProof) return updating(progress);

  const needsCanary = progress.reached === "none" && isChange(progress.final);
  const hold = holdOf(needsCanary ? "canary" : "all", gateways, context);
  if (hold !== undefined) return { ...rollout, state: hold };

  return updating({ ...progress, reached: needsCanary ? "canary" : "all", hasServed: false });
}

function holdOf(step: "canary" | "all", gateways: ObservedGateways, context: Context): RolloutState | undefined {
  const member = step === "canary" ? gateways.canaryName : gateways.name;
  if (gateways.isRejected) return { phase: "Held", member, reason: "Rejected" };

  const isRevertOrRestart = gatewayChangeOf(context.rollout) === undefined;
  if (isRevertOrRestart) return undefined;

  const needsChangeToStart = gateways.pods.some((pod) => cannotStartOutdated(pod, context.now));
  if (needsChangeToStart) return undefined;

  const approval = approvalHoldOf(member, step === "canary" ? 1 : maxGatewaysOf(context), context);
  if (approval !== undefined) return approval;

  const mayNeedChange = gateways.main.readyReplicas === 0;
  if (mayNeedChange) return undefined;

  const untilMs = gatewaySoakEndOf(context);
  return untilMs === undefined ? undefined : { phase: "Soaking", member, untilMs };
}

/** What an approval of all gateways must cover. The present number would let a scale-in approve the change. */
export function maxGatewaysOf({ desired: { gateway } }: Context): number {
  if (gateway?.autoscale === "External") return Infinity;
  return gateway?.autoscale?.maxReplicas ?? gateway?.replicas ?? 0;
}

/** Whether it waits for something that the spec no longer names, such as a Secret that has been pruned. */
function cannotStartOutdated({ process, revision }: GatewayPod, now: number): boolean {
  const mayBeMended = process.kind === "pending" && revision?.mayMend?.includes(process.cause) === true;
  return mayBeMended && now - process.sinceMs >= POD_GRACE_MS;
}

/** Unix time in ms, or Infinity while the canary is down. Undefined before it has served, and after the soak. */
export function gatewaySoakEndOf(context: Context): number | undefined {
  const { rollout, desired, observed } = context;
  const { reached, hasServed, soakStartMs = Infinity } = rollout.gateways ?? {};
  const hasCanaryServed = reached === "canary" && hasServed === true;
  if (!hasCanaryServed) return undefined;

  const endMs = soakStartMs + desired.soakMs;
  if (endMs > observed.wallMs) return endMs;

  const isCanaryDown = (knownGateways(context)?.canary?.readyReplicas ?? 0) === 0;
  return isCanaryDown ? Infinity : undefined;
}

/** After a failure: the name of the Deployment that still has the change. */
export function returningGateways(context: Context): string | undefined {
  const { state } = context.rollout;
  const final = gatewayChangeOf(context.rollout);
  if (final === undefined) return undefined;

  const gateways = knownGateways(context);
  if (gateways === undefined) return state.phase === "Undone" ? undefined : `${context.desired.name}-gateway`;

  if (gateways.canary !== undefined) return gateways.canaryName;

  const revisions = [gateways.main.revision, ...gateways.pods.flatMap(({ revision }) => revision ?? [])];
  return revisions.every((revision) => isSameRevision(revision, final)) ? undefined : gateways.name;
}

/** The pods that are judged. An edit that is held must not keep an earlier one from being undone. */
export function suspectsOf(final: Revision, gateways: ObservedGateways, state: RolloutState): readonly GatewayPod[] {
  return gateways.pods.filter(({ revision }) => {
    if (revision === undefined || isSameRevision(revision, final)) return false;
    const hasEarlierEdit = isSameRevision(revision, gateways.main.revision);
    return revision.outdated === undefined || (hasEarlierEdit && state.phase === "Held");
  });
}

function untouched(final: Revision): GatewayProgress {
  return { final, reached: "none", hasServed: false, exits: {}, crashes: 0, baseline: [] };
}

/** The Deployments tell how far the change has got, after an edit that concerns only members or a lost record. */
function withAdopted(progress: GatewayProgress, { main, canary }: ObservedGateways): GatewayProgress {
  if (progress.reached === "all") return progress;

  const hasReachedAll = main.revision.outdated === undefined;
  if (hasReachedAll) return { ...progress, reached: "all", hasServed: false };

  const hasReachedCanary = canary !== undefined && canary.revision.outdated === undefined;
  return hasReachedCanary ? { ...progress, reached: "canary" } : progress;
}

function deploymentOf(
  step: GatewayProgress["reached"],
  { main, canary }: ObservedGateways,
): GatewayDeployment | undefined {
  return { none: undefined, canary, all: main }[step];
}

function serves(step: GatewayProgress["reached"], gateways: ObservedGateways): boolean {
  const deployment = deploymentOf(step, gateways);
  if (deployment === undefined) return false;
  if (deployment.revision.outdated !== undefined) return false;
  if (!deployment.isRolledOut) return false;
  const isSuspended = step === "all" && deployment.replicas === 0;
  return isSuspended || deployment.readyReplicas > 0;
}

function exitsOf({ process }: GatewayPod) {
  return "exits" in process ? process.exits : undefined;
}

function newCrashesOf(pod: GatewayPod, known: GatewayProgress["exits"]): number {
  const { count = 0, crash } = exitsOf(pod) ?? {};
  return crash === undefined ? 0 : Math.max(0, count - (known[pod.name] ?? 0));
}

/** What is wrong with the gateways that have the final revision, until the change reaches the first. */
function baselineOf(progress: GatewayProgress, { pods }: ObservedGateways, now: number): GatewayProgress["baseline"] {
  const { final, reached, baseline } = progress;
  const unchanged = pods.filter(({ revision = final }) => isSameRevision(revision, final));
  if (reached !== "none" || unchanged.length === 0) return baseline;
  const started = unchanged.filter(({ process }) => process.kind !== "pending");
  return [...new Set(started.flatMap((pod) => impairmentsOf(pod, undefined, now)))];
}

function imageOf({ settings }: Revision): string | undefined {
  return settings["image"];
}
