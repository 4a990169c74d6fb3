/** What the gateway's Deployment means for the status of its RheaCluster. */
import type { DesiredGateway, RheaClusterStatus } from "../../../api/index.js";
import { isQuotaRefusal, rheaContainerStatus, type Deployment, type Pod } from "../../../kube/index.js";
import type { Blocked, Plan } from "../../../plan/index.js";
import { isReady } from "../../conditions.js";
import { findInitProblem, findProblem } from "../observe/pending.js";
import { describeOomKill } from "../observe/process-state.js";

const MAX_LOG_CHARACTERS = 300;
/** Node's message, or a frame of the stack trace that follows it. */
const HEAP_EXHAUSTED = /heap out of memory|OOMErrorHandler|FatalProcessOutOfMemory/;

export interface GatewayOutcome {
  readonly blocked: readonly Blocked[];
  readonly status?: RheaClusterStatus["gateway"];
  /** Present until all replicas run the current spec. */
  readonly unready?: { readonly message: string; readonly isStalled: boolean } | undefined;
}

/** Says why the gateways do not serve as the spec asks. Those that an autoscaler adds may take their time. */
export function whyUnready(
  deployment: Deployment | undefined,
  pods: readonly Pod[],
  { autoscale }: DesiredGateway,
): GatewayOutcome["unready"] {
  const { metadata, spec, status } = deployment ?? {};
  const { replicas = 0, updatedReplicas = 0, readyReplicas = 0, conditions = [] } = status ?? {};
  const wanted = spec?.replicas ?? 0;
  const least = autoscale === "External" ? 1 : autoscale?.minReplicas;
  const hasEnough = least !== undefined && readyReplicas >= Math.max(1, least) && updatedReplicas === replicas;
  if (hasEnough) return undefined;
  if (deployment === undefined || status === undefined || status.observedGeneration !== metadata?.generation)
    return { message: "the gateway's rollout has not started yet", isStalled: false };
  if ([replicas, updatedReplicas, readyReplicas].every((count) => count === wanted)) return undefined;
  const counts = `of ${wanted} gateways, ${readyReplicas} are ready and ${updatedReplicas} are up to date`;
  const cause = problemOf(deployment, pods);
  return {
    message: cause === undefined ? counts : `${counts}: ${cause}`,
    isStalled: conditions.some(({ reason }) => reason === "ProgressDeadlineExceeded"),
  };
}

/** Says why one of a Deployment's pods is missing or not ready, if that is known. */
export function problemOf({ status }: Deployment, pods: readonly Pod[]): string | undefined {
  return status?.conditions?.find(({ type }) => type === "ReplicaFailure")?.message ?? pods.flatMap(podProblem)[0];
}

/** Since when a ResourceQuota has refused one of a Deployment's pods, in RFC 3339. */
export function lacksQuotaSince({ status }: Deployment): string | undefined {
  return status?.conditions?.find(({ type, message = "" }) => type === "ReplicaFailure" && isQuotaRefusal(message))
    ?.lastTransitionTime;
}

function podProblem(pod: Pod): readonly string[] {
  const container = rheaContainerStatus(pod);
  if (container?.ready === true) return [];
  const why = describeExit(pod) ?? (findInitProblem(pod) ?? findProblem(pod, [], []))?.why;
  return why === undefined ? [] : [`pod ${pod.metadata?.name ?? ""}: ${why}`];
}

/** Says how a gateway's process ended last, without quoting its log. */
export function describeExit(pod: Pod): string | undefined {
  const container = rheaContainerStatus(pod);
  const exit = container?.state?.terminated ?? container?.lastState?.terminated;
  if (exit === undefined) return undefined;
  const oomKill = describeOomKill(pod, exit);
  if (oomKill !== undefined) return `it ran ${oomKill}`;
  // The message is the end of the output. Its JSON lines, of which the first may be cut, can name users and keys.
  const lines = (exit.message ?? "").split("\n").filter((line) => !/^\{|\}\s*$/.test(line));
  const output = lines.join("\n").trim();
  if (HEAP_EXHAUSTED.test(output)) return "it ran out of memory (JavaScript heap; raise resources.limits.memory)";
  return `it exited with code ${exit.exitCode}${output === "" ? "" : `: ${output.slice(-MAX_LOG_CHARACTERS)}`}`;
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
