/** Hands what only the running operator knows, such as the state of its backup jobs, to `rhea --status`. */
import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RheaError } from "@rhea/common";
import type { ClusterBackupStatus, StandbyStatus } from "../../api/index.js";
import type { BackupCondition } from "../../backup/index.js";
import type { Layout } from "./layout.js";

export interface OperatorReport {
  /** Restored, BackupHealthy and Primary. */
  readonly conditions: readonly BackupCondition[];
  readonly backup?: ClusterBackupStatus | undefined;
  readonly standby?: StandbyStatus | undefined;
  /** Why Ready is withheld from a healthy cluster. */
  readonly pendingReason?: string | undefined;
  readonly problems: readonly string[];
}

const fileOf = ({ operatorDir }: Layout): string => join(operatorDir, "report.json");

/** Returns a function that saves a report if it has changed. A failure, such as a full disk, is reported once. */
export function reportWriter(layout: Layout, onEvent: (line: string) => void): (report: OperatorReport) => void {
  const file = fileOf(layout);
  let saved: string | undefined;
  let isFailing = false;
  return (report) => {
    const text = JSON.stringify({ pid: process.pid, ...report });
    if (text === saved && !isFailing) return;
    try {
      writeFileSync(`${file}.new`, text);
      renameSync(`${file}.new`, file);
      [saved, isFailing] = [text, false];
    } catch (error) {
      if (isFailing) return;
      isFailing = true;
      onEvent(`--status will be incomplete: ${RheaError.from(error).message}`);
      rmSync(file, { force: true });
    }
  };
}

/** Undefined unless the operator with this process id has written one. */
export function readReport(layout: Layout, operatorPid: number | undefined): OperatorReport | undefined {
  try {
    const report = JSON.parse(readFileSync(fileOf(layout), "utf8")) as OperatorReport & { readonly pid: number };
    return report.pid === operatorPid ? report : undefined;
  } catch {
    return undefined; // absent, or truncated by a power loss
  }
}
