import { RheaError } from "@rhea/common";
import { describeStep, isStart, mergeRegions, type Action, type Blocked } from "../../../plan/index.js";
import { isPdAction } from "../../pd-actions.js";
import { liveCluster } from "../observe/cluster-objects.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { recordActionEvents } from "../status/events.js";
import { execute, type ExecuteContext } from "./execute-action.js";
import { isRejection, rememberRefusal } from "./refusals.js";
import { abortsReconcile } from "./writer.js";

/** An older observation is not acted on. */
export const MAX_OBSERVATION_AGE_MS = 5_000;

const TRANSIENT_CODES: readonly RheaError["code"][] = ["CONF_CHANGE_BUSY", "NOT_LEADER", "UNAVAILABLE"];

/**
 * Executes the actions, which are independent, and continues after a failure. Starts come first, because they need no
 * PD and may bring it up. Once PD is unreachable, further calls to it are skipped.
 */
export async function executeActions(
  context: ReconcileContext & ExecuteContext,
  actions: readonly Action[],
): Promise<readonly Blocked[]> {
  const { deps, reconcilerState, objects } = context;
  const failed: Blocked[] = [];
  const failures = new Map<string, string>();
  const done: Action[] = [];
  let isPdUnreachable = false;
  for (const action of [...actions.filter(isStart), ...actions.filter((other) => !isStart(other))]) {
    if (!isCurrent(context)) break; // the observation is stale or the spec has changed
    if (isPdUnreachable && isPdAction(action)) continue;
    try {
      await execute(context, action);
      done.push(action);
    } catch (thrown) {
      const error = RheaError.from(thrown);
      const { code, message } = error;
      if (abortsReconcile(thrown)) throw thrown;
      isPdUnreachable ||= isPdAction(action) && (code === "DEADLINE_EXCEEDED" || code === "UNAVAILABLE");
      const what = describeStep(action);
      failures.set(what, message);
      const isRefused = isStart(action) && isRejection({ code });
      if (isRefused) rememberRefusal(context, action.name, message);
      // The spec does not ask for a member that only improves the spread, and the plan withdraws it.
      const isRefusedWrite = isRefused && action.placement?.isOptional !== true;
      const blocked = { ...reportFailure(action, error), isRefusedWrite };
      failed.push(blocked);
      if (blocked.isWaiting !== true && reconcilerState.failures.get(what) !== message)
        deps.logger.log("warn", "action failed", { cluster: objects.key, action: what, code, error: message });
    }
  }
  reconcilerState.failures = failures;
  recordActionEvents(context, done);
  return mergeRegions(failed);
}

/** The plan reports an outage of PD, so a single call that misses PD only waits. */
export function reportFailure(action: Action, { code, message, details }: RheaError): Blocked {
  const object = objectOf(action);
  const isWaiting = isPdAction(action) && (TRANSIENT_CODES.includes(code) || details.retryAfterMs !== undefined);
  if (action.kind !== "replacePeer")
    return { object, reason: `${describeStep(action)} failed: ${code}: ${message}`, isWaiting };
  const why = message.replace(/^region \d+( \([\d,]+\))?: /, "");
  const outcome = isWaiting ? "waits to be replaced" : `is not replaced: ${code}`;
  return { object, reason: `the peer on ${action.fromName} ${outcome}: ${why}`, isWaiting };
}

/** Whether the plan is recent and for the current generation. */
function isCurrent({ deps, times, objects }: ReconcileContext): boolean {
  const generation = liveCluster(deps.caches, objects.key)?.metadata?.generation;
  return (
    deps.clock.monotonicMs() - times.nowMs <= MAX_OBSERVATION_AGE_MS &&
    generation === objects.object.metadata?.generation
  );
}

/** What an action concerns, as `Blocked` names it. */
export function objectOf(action: Action): string {
  if ("name" in action) return action.name;
  if (action.kind === "transferPdLeader") return action.toName;
  return action.kind === "replacePeer" ? `region ${action.regionId}` : "pd";
}
