/** What the gateway's Deployment means for the status of its RheaCluster. */
import type { RheaClusterStatus } from "../../../api/index.js";
import { rheaContainerStatus, type Deployment, type Pod } from "../../../kube/index.js";
import type { Blocked, Plan } from "../../../plan/index.js";
import { isReady } from "../../conditions.js";
import { findInitProblem, findProblem } from "../pending.js";

const MAX_LOG_CHARACTERS = 300;

export interface GatewayOutcome {
  readonly blocked: readonly Blocked[];
  readonly status?: RheaClusterStatus["gateway"];
  /** Present until all replicas run the current spec. */
  readonly unready?: { readonly message: string; readonly isStalled: boolean } | undefined;
}

/** Says why a rollout is incomplete; undefined if it is complete. */
export function rolloutProblem(deployment: Deployment | undefined, pods: readonly Pod[]): GatewayOutcome["unready"] {
  const { metadata, spec, status } = deployment ?? {};
  if (status === undefined || status.observedGeneration !== metadata?.generation)
    return { message: "the gateway's rollout has not started yet", isStalled: false };
  const { replicas = 0, updatedReplicas = 0, readyReplicas = 0, conditions = [] } = status;
  const wanted = spec?.replicas ?? 0;
  if ([replicas, updatedReplicas, readyReplicas].every((count) => count === wanted)) return undefined;
  const counts = `of ${wanted} gateways, ${readyReplicas} are ready and ${updatedReplicas} are up to date`;
  const cause = conditions.find(({ type }) => type === "ReplicaFailure")?.message ?? pods.flatMap(podProblem)[0];
  return {
    message: cause === undefined ? counts : `${counts}: ${cause}`,
    isStalled: conditions.some(({ reason }) => reason === "ProgressDeadlineExceeded"),
  };
}

function podProblem(pod: Pod): readonly string[] {
  const container = rheaContainerStatus(pod);
  if (container?.ready === true) return [];
  const exit = container?.lastState?.terminated;
  const why =
    exit?.message?.trim().slice(-MAX_LOG_CHARACTERS) ??
    exit?.reason ??
    (findInitProblem(pod) ?? findProblem(pod, [], []))?.why;
  return why === undefined ? [] : [`pod ${pod.metadata?.name ?? ""}: ${why}`];
}

/** Withholds Ready from an otherwise healthy cluster, so that whoever waits for it can use the HTTP API. */
export function withGatewayConditions(plan: Plan, unready: GatewayOutcome["unready"]): Plan {
  if (unready === undefined || !isReady(plan.status)) return plan;
  const overrides: Record<string, "True" | "False"> = {
    Ready: "False",
    [unready.isStalled ? "Stalled" : "Reconciling"]: "True",
  };
  const conditions = plan.status.conditions.map((condition) => {
    const status = overrides[condition.type];
    return status === undefined
      ? condition
      : { ...condition, status, reason: "GatewayNotReady", message: unready.message };
  });
  return { ...plan, status: { ...plan.status, conditions } };
}
