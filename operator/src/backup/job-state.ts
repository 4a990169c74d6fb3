/**
 * The state of a job, which is a run of `rheactl` for a backup or restore in a pod or a local process, and its
 * translation into status messages.
 */
import { isErrorCode, type ErrorCode, type ErrorDetails } from "@rhea/common";
import type { RheaBackupStatus } from "../api/index.js";
import { nameFields, type Subject } from "./field-names.js";

/** The restore point that a job has written or restored. */
interface JobResult {
  readonly id: string;
  readonly time: string;
  readonly warnings?: readonly string[];
}

type FailureCause = Pick<ErrorDetails, "hasNoBackups" | "lastPointTime">;

export type JobState =
  | { readonly kind: "starting" }
  /** It cannot start, for example without its Secret. */
  | { readonly kind: "blocked"; readonly why: string; readonly isOnStandby?: boolean }
  /** `lastFailure` is why the previous attempt ended, and `report` is its result file. */
  | { readonly kind: "running"; readonly lastFailure?: string | undefined; readonly report?: string | undefined }
  | { readonly kind: "failed"; readonly why: string; readonly report?: string | undefined }
  | { readonly kind: "succeeded"; readonly result: JobResult | undefined };

const MAX_MESSAGE_LENGTH = 600;

/** Reads what `rheactl --result-file` wrote; undefined for anything else. */
export function parseResult(text: string): JobResult | undefined {
  try {
    const { id, time, warnings } = JSON.parse(text) as Record<string, unknown>;
    if (typeof id !== "string" || typeof time !== "string") return undefined;
    return {
      id,
      time: new Date(time).toISOString(),
      ...(Array.isArray(warnings) ? { warnings: warnings.map(String) } : {}),
    };
  } catch {
    return undefined;
  }
}

/** The message of a Restored condition. */
export function describeRestore({ id, time, warnings = [] }: JobResult, subject: Subject): string {
  return [`restored point ${id} of ${time}`, ...warnings.map((each) => nameFields(each, subject))].join("; warning: ");
}

/** Finds the error at the end of `rheactl`'s output. `exit` says how it ended, for output that names no cause. */
export function describeFailure(output: string, exit: string): string {
  const lines = output.trim().split("\n");
  const start = lines.findLastIndex((line) => /^error\b/.test(line));
  const cause = start < 0 ? [exit, lines.at(-1)].filter(Boolean).join(": ") : lines.slice(start).join(" ");
  return cause.replace(/^error /, "").slice(0, MAX_MESSAGE_LENGTH);
}

const failureOf = (state: JobState): string | undefined =>
  state.kind === "running" ? state.lastFailure : "why" in state ? state.why : undefined;

/** The code of the job's last error, which `rheactl` prints as `error CODE: message`. */
export function errorCodeOf(state: JobState): ErrorCode | undefined {
  const code = failureOf(state)?.split(":", 1)[0] ?? "";
  return isErrorCode(code) ? code : undefined;
}

/** Why a job cannot start, has failed, or failed before its current attempt. */
export function problemOf(state: JobState, subject: Subject): string | undefined {
  const why = failureOf(state);
  const { lastPointTime } = causeOf(state);
  return why && nameFields(lastPointTime === undefined ? why : `${why}; set --at to ${lastPointTime}`, subject);
}

/** Reads the cause from the first line of a failed job's result file. */
export function causeOf(state: JobState): FailureCause {
  const report = ("report" in state ? state.report : undefined)?.trim() ?? "";
  try {
    return { ...(JSON.parse(report.split("\n", 1).join()) as FailureCause) };
  } catch {
    return {}; // it ended without a result file, so the report is the end of its log
  }
}

/** The status of a RheaBackup. */
export function onDemandStatus(state: JobState): RheaBackupStatus {
  switch (state.kind) {
    case "starting":
      return { phase: "Pending" };
    case "blocked":
      return { phase: "Pending", error: state.why };
    case "running":
      return { phase: "Running" };
    case "failed":
      return { phase: "Failed", error: nameFields(state.why, "backup") };
    case "succeeded":
      return state.result === undefined
        ? { phase: "Failed", error: "rheactl ended without reporting a backup" }
        : { phase: "Completed", id: state.result.id, time: state.result.time };
  }
}
