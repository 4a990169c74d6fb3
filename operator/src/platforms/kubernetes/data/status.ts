/** Computes the status of a RheaData. Pure. */
import { isDeepStrictEqual } from "node:util";
import type { DataRuleViolations } from "@rhea/resources";
import { describePlan, type DataPlan } from "@rhea/resources/data";
import type { RheaDataSpec, RheaDataStatus } from "../../../api/index.js";
import { RESOURCES, type KubeObject, type Resource } from "../../../kube/index.js";
import { healthStatus } from "../status/kstatus.js";
import { withoutNumbers } from "../without-numbers.js";

/** A RheaData as the API server keeps it. */
export interface RheaDataObject extends KubeObject {
  readonly spec: RheaDataSpec;
  readonly status?: RheaDataStatus;
}

export const DATA = RESOURCES.rheaData as Resource<RheaDataObject>;

/** Set before the first write, so that a deleted object gives up its keys. */
export const DATA_FINALIZER = "rheakv.io/data";

const SHOWN_KEYS = 10;

/** The reasons of the conditions. `stalled` needs a person. docs/guides/data-from-git.md explains each. */
export const REASONS = {
  Applied: "ready",
  Drifted: "ready",
  Standby: "ready",
  ClusterNotFound: "waiting",
  ClusterNotReady: "waiting",
  ClusterPaused: "waiting",
  KeyspaceNotFound: "waiting",
  KeyspaceNotReady: "waiting",
  SourceMissing: "waiting",
  UpgradeRequired: "waiting",
  SyncFailed: "waiting",
  ClusterNotWatched: "stalled",
  NotGranted: "stalled",
  Blocked: "stalled",
  KeyExists: "stalled",
  InvalidKey: "stalled",
  NullField: "stalled",
  TooLarge: "stalled",
  QuotaExceeded: "stalled",
  DataMissing: "stalled",
  InvalidPolicy: "stalled",
  RuleViolated: "stalled",
} as const;

/** Why an object was not applied. */
export interface Problem {
  readonly kind: "refused";
  readonly reason: keyof typeof REASONS;
  readonly message: string;
}

/** An object that was applied, with the existing keys that break its rules. */
export interface Applied extends DataPlan {
  readonly violations?: DataRuleViolations | undefined;
}

export function problem(reason: Problem["reason"], message: string): Problem {
  return { kind: "refused", reason, message };
}

/** Returns a status equal to the object's own if nothing has happened. */
export function dataStatus(object: RheaDataObject, result: Applied | Problem, now: string): RheaDataStatus {
  // Violations are looked for only while the object is applied, so earlier ones may have been mended.
  const { ruleViolations: _, ...status } = object.status ?? {};
  const before = status.conditions?.find(({ type }) => type === "Ready");
  const { reason, message: latest } = result.kind === "refused" ? result : summaryOf(result);
  // Compare without numbers, because the same error recurs with other durations and stores.
  const isRepeated = reason === "SyncFailed" && withoutNumbers(before?.message ?? "") === withoutNumbers(latest);
  const message = isRepeated ? (before?.message ?? "") : latest;
  const health = healthStatus(object, { state: REASONS[reason], reason, message }, now);
  // The primary's object manages the keys, so what this one applied earlier no longer holds.
  if (reason === "Standby") return health;
  const next = { ...status, ...health };
  if (result.kind === "refused") return next;
  const drift = {
    count: result.changes.length,
    keys: result.changes.slice(0, SHOWN_KEYS).map(({ key }) => key),
    corrected: result.transaction !== undefined,
  };
  const isKnown =
    before?.reason === "Drifted" && isDeepStrictEqual(status.lastDrift, { ...status.lastDrift, ...drift });
  return {
    ...next,
    appliedGeneration: next.observedGeneration,
    keys: result.keyCount,
    ...(result.violations && { ruleViolations: result.violations }),
    ...(result.isDrift && !isKnown && { lastDrift: { ...drift, time: now } }),
  };
}

function summaryOf(plan: DataPlan): Pick<Problem, "reason" | "message"> {
  if (plan.isDrift && plan.transaction === undefined)
    return { reason: "Drifted", message: describePlan({ ...plan, policyChanges: [] }) };
  return { reason: "Applied", message: "all keys have their declared values" };
}
