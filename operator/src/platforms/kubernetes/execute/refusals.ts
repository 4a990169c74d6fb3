/** Tracks the writes that the API server refuses, for the planner and for the Stalled condition. */
import type { RheaError } from "@rhea/common";
import type { BlockedStatus } from "../../../api/index.js";
import { isQuotaRefusal } from "../../../kube/index.js";
import { ROLLOUT_FAILED, needsUser, summarize, type Blocked, type Plan } from "../../../plan/index.js";
import type { ReconcilerState } from "../reconciler-state.js";
import type { Times } from "../times.js";
import { withoutNumbers } from "../without-numbers.js";

/** A shorter refusal may end by itself: a quota's usage lags behind a pod's deletion. */
const STALLED_AFTER_MS = 15_000;

/** Whether an error says that the object is not acceptable, as opposed to a failure of the request. */
export function isRejection({ code }: Pick<RheaError, "code">): boolean {
  return code === "INVALID_CONFIG" || code === "KUBE_INVALID" || code === "KUBE_FORBIDDEN";
}

/** Reports a write that failed with `code`. OPERATION_REFUSED means that a foreign object has the name. */
export function failedWrite(object: string, reason: string, code: RheaError["code"]): Blocked {
  const isLasting = isRejection({ code }) || code === "OPERATION_REFUSED";
  return {
    object,
    reason,
    isRefusedWrite: true,
    ...(isLasting ? {} : { isTransient: true }),
    ...(code === "KUBE_CONFLICT" ? { isWaiting: true } : {}),
  };
}

/**
 * Records that a member's pod or claim was refused. `observe` forgets it once the member has a pod. `why` must end with
 * the API server's unchanged message, from which preemption parses the quota's amounts.
 */
export function rememberRefusal(
  { reconcilerState, times }: { readonly reconcilerState: ReconcilerState; readonly times: Times },
  name: string,
  why: string,
): void {
  const { sinceMs = times.nowMs } = reconcilerState.refusals.get(name) ?? {};
  reconcilerState.refusals.set(name, { why, sinceMs, isQuota: isQuotaRefusal(why) });
}

/**
 * Sets Stalled for refusals that last. The plan alone would count each retry as progress.
 *
 * @param reported the live `status.blocked`, which says when each entry first appeared
 */
export function withLastingRefusals(
  plan: Plan,
  blocked: readonly Blocked[],
  reported: readonly BlockedStatus[],
  wallMs: number,
): Plan {
  const keyOf = ({ object, reason }: Blocked) => `${object}: ${withoutNumbers(reason)}`;
  const old = new Set(reported.filter(({ since = "" }) => wallMs - Date.parse(since) >= STALLED_AFTER_MS).map(keyOf));
  const lasting = blocked.filter(
    (each) => each.isRefusedWrite === true && each.isTransient !== true && old.has(keyOf(each)),
  );
  const [first] = lasting;
  if (first === undefined) return plan;
  const conditions = plan.status.conditions.map((condition): typeof condition => {
    if (condition.type === "Reconciling") return { ...condition, status: "False", reason: "Waiting", message: "" };
    if (condition.type !== "Stalled") return condition;
    if (condition.status !== "True")
      return {
        ...condition,
        status: "True",
        reason: first.conditionReason ?? "WriteRefused",
        message: summarize(lasting),
      };
    // The plan's entries, or else what a restore or the gateway has said, stay in the message.
    const isPlanned = condition.reason === "Blocked" || condition.reason === ROLLOUT_FAILED;
    const stuck = plan.blocked.filter((each) => needsUser(each, false));
    const message = isPlanned ? summarize([...lasting, ...stuck]) : `${condition.message}; ${summarize(lasting)}`;
    return { ...condition, message };
  });
  return { ...plan, status: { ...plan.status, conditions } };
}
