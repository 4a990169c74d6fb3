/** The status fields from which kstatus, the library behind Flux's and Helm's health checks, judges an object. */
import type { Condition } from "../../../api/index.js";
import type { KubeObject } from "../../../kube/index.js";
import { withTimes } from "../../conditions.js";

export interface Health {
  /** `stalled` needs a person. */
  readonly state: "ready" | "waiting" | "stalled";
  readonly reason: string;
  readonly message: string;
}

interface HealthStatus {
  readonly observedGeneration?: number;
  readonly conditions?: readonly Condition[];
}

type WithStatus = KubeObject & { readonly status?: HealthStatus };

const CONDITION_TYPES = { ready: "Ready", waiting: "Reconciling", stalled: "Stalled" } as const;

/** Exactly one of the three conditions is true. */
export function healthStatus(
  { metadata, status }: WithStatus,
  { state, reason, message }: Health,
  now: string,
): Required<HealthStatus> {
  const observedGeneration = metadata?.generation ?? 0;
  const conditions = Object.values(CONDITION_TYPES).map((type) => ({
    type,
    status: type === CONDITION_TYPES[state] ? ("True" as const) : ("False" as const),
    reason,
    message: type === CONDITION_TYPES[state] || type === "Ready" ? message : "",
    observedGeneration,
  }));
  return { observedGeneration, conditions: withTimes(conditions, status?.conditions ?? [], now) };
}
