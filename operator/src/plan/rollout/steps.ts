/** Turns the state of a rollout into the step to take, or the reason to wait. */
import { EMPTY_PLAN, act, blocked, joinParts, waiting, type PlanPart } from "../action.js";
import { POD_GRACE_MS, seconds } from "../health/member-state.js";
import type { Context } from "../health/store-health.js";
import type { GatewayDeployment } from "../observed.js";
import { dueChangeOf } from "./due.js";
import { knownGateways, maxGatewaysOf } from "./gateways.js";
import type { Failure, RolloutState } from "./record.js";
import { obstacleTo, planRestart } from "./restart.js";
import { changeOf, memberNamed, membersOf, runsSpec, type Member } from "./revisions.js";
import { describeUnreachable } from "./unreachable.js";
import { timestampOf, unknownZoneOf } from "./windows.js";

const OBJECTS = { pd: "pd", store: "stores", gateway: "gateways" } as const;

export function planStep(context: Context): PlanPart {
  const { state } = context.rollout;
  // Undefined in the gateways' steps.
  const member = "member" in state ? memberNamed(state.member, context) : undefined;
  switch (state.phase) {
    case "Complete":
    case "Undoable":
      return EMPTY_PLAN;
    case "Held":
      return reportHold(state, member, context);
    case "Soaking":
      return reportSoak(state.member, context);
    case "Updating":
      if (state.replacing !== undefined)
        return waiting(state.member, "it or a peer is replaced by a member on a node that the change selects");
      return member === undefined ? updateGateways(state.member, context) : updateMember(member, context);
    case "Undoing": {
      const { component, change, cause } = state.failure;
      const what = `the change of ${change} is being undone, because ${cause}`;
      const report = blocked(OBJECTS[component], what, { isWaiting: true, cause: "change" });
      return member === undefined ? report : joinParts(report, undoMember(member, context));
    }
    case "Undone":
      return reportUndone(state.failure, context);
  }
}

function updateMember(member: Member, context: Context): PlanPart {
  const restart = planRestart(member, context, dueChangeOf(member, context));
  const why = describeUnreachable(member, context);
  if (why === undefined) return restart;
  const advice = `with the change of ${changeOf(member.record) ?? "its settings"}, it ${why}: revert it`;
  return joinParts(blocked(member.record.name, advice, { cause: "change" }), restart);
}

function undoMember(member: Member, context: Context): PlanPart {
  const change = dueChangeOf(member, context);
  const isPostponed = change === undefined && runsSpec(member.record);
  if (isPostponed) return waiting(member.record.name, "it returns once it has opened its data, and the others start");
  return planRestart(member, context, change);
}

function updateGateways(name: string, context: Context): PlanPart {
  const gateways = knownGateways(context);
  if (gateways === undefined) return EMPTY_PLAN;
  const isCanary = name === gateways.canaryName;
  const deployment = isCanary ? gateways.canary : gateways.main;
  const hasChange = deployment !== undefined && deployment.revision.outdated === undefined;
  if (hasChange) return awaitPods(name, deployment, context.now);
  return act({
    kind: "updateGateways",
    name,
    reason: `settings changed: ${gateways.main.revision.outdated ?? ""}`,
    proof: isCanary ? "it is an additional gateway" : "a gateway stops only once its successor is ready",
    undo: "revert the settings",
  });
}

function reportSoak(next: string, context: Context): PlanPart {
  const { desired, now } = context;
  const gateways = knownGateways(context);
  const soak = `${seconds(desired.soakMs)} (rollout.soakSeconds)`;
  const report = waiting(next, `it is updated once the change has served for ${soak}`);
  if (gateways?.name !== next || gateways.canary?.readyReplicas !== 0) return report;

  // A canary that has served has no deadline, because the loss of its node is no fault of the change.
  const pod = gateways.pods.find(({ name }) => name.startsWith(gateways.canaryName));
  const pendingSinceMs = pod?.process.kind === "pending" ? pod.process.sinceMs : undefined;
  return joinParts(awaitPods(gateways.canaryName, gateways.canary, now, pendingSinceMs), report);
}

/** A wait without a deadline calls for the user once it lasts. A quota's usage lags behind the deletion of a pod. */
function awaitPods(name: string, deployment: GatewayDeployment, now: number, pendingSinceMs = now): PlanPart {
  const { problem = "its new pods are starting", lacksQuotaSinceMs } = deployment;
  const advice = lacksQuotaSinceMs === undefined ? "" : "; raise the quota, which must allow one more gateway";
  return blocked(name, problem + advice, { isWaiting: now - (lacksQuotaSinceMs ?? pendingSinceMs) < POD_GRACE_MS });
}

function reportHold(state: RolloutState & { phase: "Held" }, member: Member | undefined, context: Context): PlanPart {
  const { maxUpdated = 0, windows } = context.desired;
  const main = knownGateways(context)?.main;
  const change = member === undefined ? main?.revision.outdated : changeOf(member.record);
  const held = (why: string) => waiting(state.member, `the change of ${change ?? "its settings"} is held ${why}`);
  if (member === undefined && main === undefined) return held("until its Deployment can be read");
  switch (state.reason) {
    case "MaxUpdated": {
      const followsCanary = member === undefined && context.rollout.gateways?.reached === "canary";
      const advice = followsCanary ? howToApproveGateways(context) : "raise that";
      return held(`by rollout.maxUpdated, which is ${maxUpdated}; ${advice} to go on`);
    }
    case "Window":
      return state.untilMs === undefined
        ? blocked("cluster", `rollout.windows has the unknown time zone ${unknownZoneOf(windows)}: correct it`)
        : held(`until the next of rollout.windows opens, at ${timestampOf(state.untilMs)}`);
    case "Rejected":
      return held("until its pods pass a dry run");
    case "Blocked":
      return (member && obstacleTo(member, context)) ?? EMPTY_PLAN;
  }
}

function howToApproveGateways(context: Context): string {
  const { autoscale } = context.desired.gateway ?? {};
  if (autoscale === "External") return "the number of gateways has no known limit, so remove that";
  const limit = autoscale === undefined ? "the number of gateways" : "gateway.autoscale.maxReplicas";
  return `raise that to ${maxGatewaysOf(context)}, ${limit},`;
}

function reportUndone({ component, change, cause }: Failure, context: Context): PlanPart {
  const keeping = membersOf(context).filter(({ record }) => record.name in context.rollout.reached && runsSpec(record));
  const except = keeping.length === 0 ? "" : ` except on ${keeping.map(({ record }) => record.name).join(", ")}`;
  const advice = `correct the spec, or run kubectl rhea restart ${context.desired.name} to try again`;
  const what = `the change of ${change} is undone${except}, because ${cause}; ${advice}`;
  return blocked(OBJECTS[component], what, { cause: "undoneChange" });
}
