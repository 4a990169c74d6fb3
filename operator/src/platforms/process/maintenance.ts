/**
 * Implements `rhea --status`, `--stop` and `--reset` on a data directory that another process may be running.
 *
 * `--status` takes no lock and writes nothing. `--stop` ends the operator first, which would otherwise restart the
 * processes, and then takes the lock to stop any that are left. `--reset` deletes only after that.
 */
import { existsSync } from "node:fs";
import { RheaError } from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import { resolveLocalCluster } from "../../api/index.js";
import { gateOf, restoredCondition, standbyHealth, withBackupConditions } from "../../backup/index.js";
import { defined } from "../../defined.js";
import { plan } from "../../plan/index.js";
import type { CommandNames } from "./command-names.js";
import { layoutOf, type Layout } from "./layout.js";
import { describeCluster, withPending, type LocalStatus } from "./local-status.js";
import { lockDataDir, lockHolder, type DataDirLock } from "./lock.js";
import { readReport, type OperatorReport } from "./operator-report.js";
import { deleteOwnFiles } from "./own-files.js";
import { BUILT_PROGRAMS, type Programs } from "./platform-options.js";
import { Platform } from "./platform.js";
import { isRunning } from "./process-identity.js";
import { readState, type OperatorState } from "./state-file.js";

const STOP_TIMEOUT_MS = 60_000;
const POLL_MS = 100;

const readOnlyOptions = {
  ports: "default",
  programs: BUILT_PROGRAMS,
  onEvent: () => undefined,
  onEnd: () => undefined,
  isReadOnly: true,
} as const;

/** A cluster as seen from another process. */
export interface Inspection {
  readonly status: LocalStatus;
  /** The process whose operator runs the directory, if one does. */
  readonly operatorPid: number | undefined;
}

/** Reads a cluster's status without changing anything; undefined if no cluster was ever started there. */
export async function inspectLocalCluster(
  dataDir: string,
  commands?: CommandNames,
  programs: Programs = BUILT_PROGRAMS,
): Promise<Inspection | undefined> {
  const layout = layoutOf(dataDir, commands);
  const state = readState(layout);
  if (state === undefined) return undefined;
  const platform = new Platform({ ...readOnlyOptions, programs, layout, state });
  try {
    platform.adopt();
    const desired = resolveLocalCluster(state.accepted, state.generation);
    const observed = await platform.observe(desired);
    const { spec } = state.accepted;
    const gate = gateOf(spec, [], observed.view);
    const restored = restoredCondition(spec, gate, { kind: "starting" });
    const agent = { kind: "blocked", why: "a standby follows only while an operator runs its backup agent" } as const;
    const role = standbyHealth({ spec, gate, agent, report: undefined, before: undefined, wallMs: Date.now() });
    const operatorPid = lockHolder(layout)?.pid;
    const unknownBackup =
      operatorPid === undefined ? "none are taken without an operator" : "the operator has not reported on it";
    const { conditions, backup, standby, pendingReason, problems }: OperatorReport = readReport(
      layout,
      operatorPid,
    ) ?? {
      conditions: [restored, role?.condition].filter((each) => each !== undefined),
      problems: spec.backup === undefined ? [] : [`backup: ${unknownBackup}`],
    };
    const planned = withBackupConditions(plan(observed, desired, nodeClock.monotonicMs()), conditions);
    const decided = pendingReason === undefined ? planned : withPending(planned, pendingReason);
    const steps = operatorPid === undefined ? [] : decided.status.plan; // no operator would execute them
    const shown = { ...decided, status: { ...decided.status, ...defined({ backup, standby }), plan: steps } };
    return { status: describeCluster(platform, layout, shown, undefined, problems), operatorPid };
  } finally {
    platform.close();
  }
}

/** Counts the processes that run on a data directory. */
export function countProcesses(layout: Layout, state: OperatorState): number {
  const platform = new Platform({ ...readOnlyOptions, layout, state });
  try {
    return platform.adopt();
  } finally {
    platform.close();
  }
}

/**
 * Stops whatever runs on a data directory: asks its operator, or, where none runs, does it itself. Returns the number
 * of processes that were running.
 *
 * @throws {RheaError} DEADLINE_EXCEEDED if the operator does not end
 */
export async function stopLocalCluster(
  dataDir: string,
  onEvent: (line: string) => void,
  commands?: CommandNames,
): Promise<number> {
  const layout = layoutOf(dataDir, commands);
  const state = readState(layout);
  if (state === undefined) return 0;
  const runs = countProcesses(layout, state);
  const holder = lockHolder(layout);
  if (holder !== undefined) {
    if (holder.directory === undefined) {
      throw new RheaError(
        "LOCKED",
        `${layout.root}: process ${holder.pid} of an earlier version may be running here, or on the original of this copy: stop it yourself`,
      );
    }
    onEvent(`asking process ${holder.pid} to stop`);
    process.kill(holder.pid, "SIGTERM");
    const deadline = nodeClock.monotonicMs() + STOP_TIMEOUT_MS;
    while (isRunning(holder)) {
      if (nodeClock.monotonicMs() > deadline) {
        throw new RheaError(
          "DEADLINE_EXCEEDED",
          `process ${holder.pid} did not exit within ${STOP_TIMEOUT_MS / 1000} s`,
        );
      }
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  }
  const lock = lockUnlessFull(layout);
  const platform = new Platform({ ...readOnlyOptions, isReadOnly: false, layout, state: readState(layout) ?? state });
  try {
    platform.adopt();
    await platform.stopAll();
  } finally {
    platform.close();
    lock?.release();
  }
  return runs;
}

/** On a full disk no process can take the lock, but stopping must still work. */
function lockUnlessFull(layout: Layout): DataDirLock | undefined {
  try {
    return lockDataDir(layout);
  } catch (error) {
    if (RheaError.from(error).code === "DISK_FULL") return undefined;
    throw error;
  }
}

/**
 * Stops a cluster and deletes its files. `others-kept`: the directory stays, because it has other files too.
 *
 * @throws {RheaError} INVALID_ARGUMENT for a directory that is not a cluster's: it is not deleted
 */
export async function resetLocalCluster(
  dataDir: string,
  onEvent: (line: string) => void,
  commands?: CommandNames,
): Promise<"absent" | "deleted" | "others-kept"> {
  const layout = layoutOf(dataDir, commands);
  if (!existsSync(layout.root)) return "absent";
  const state = readState(layout);
  if (state === undefined) {
    throw new RheaError(
      "INVALID_ARGUMENT",
      `${layout.root} has no ${layout.stateFile}: it is not a cluster's data directory`,
    );
  }
  await stopLocalCluster(dataDir, onEvent, commands);
  return deleteOwnFiles(layout, state.name) ? "others-kept" : "deleted";
}
