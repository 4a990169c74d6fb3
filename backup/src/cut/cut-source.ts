/**
 * Takes consistent cuts (cluster-wide snapshots): probes the stores, pauses their writes (a "hold"), releases them, and
 * retries until every range is covered.
 *
 * The instant of the cut comes after every hold was answered or timed out, and before any release is sent. A region
 * counts only if it was unchanged from its store's answer to the release. So it is safe that a store resumes by itself
 * after `holdMs`, which keeps a failed agent from blocking writes.
 */
import { RheaError, sleep, type Environment } from "@rhea/common";
import { BackupMethods, DRILL_MARK, MAX_CUT_HOLD_MS, NOT_PRIMARY } from "@rhea/proto";
import { CLOCK_TOLERANCE_MS, type Cut, type CutSource } from "./cut.js";
import { openCut } from "./open-cut.js";
import { selectRegions } from "./select-regions.js";
import { StoreConnections, type StoreDirectory, type StoreConnection } from "./store-connections.js";

/**
 * A hold ends with the release, usually after a few milliseconds. This limit matters when a store or the agent stalls.
 */
const MIN_HOLD_MS = 200;
/** The limit shrinks slowly, because a machine that has stalled will stall again. */
const HOLD_DECAY_RATIO = 0.9;
const PROBE_TIMEOUT_MS = { first: 500, longest: 2_000 } as const;
const RELEASE_TIMEOUT_MS = 1_000;
const RETRY_STEP_MS = 25;
const RESTORING_RETRY_MS = 250;
/** The wait before a retry, as a multiple of the time for which writes were paused. */
const RETRY_PER_PAUSE_RATIO = 2;
const IN_DRILL = "the cluster is a standby in a drill, whose writes are never backed up";

type CutEnvironment = Pick<Environment, "net" | "clock" | "scheduler" | "rng">;

export interface CutSourceOptions {
  readonly admin: StoreDirectory;
  /** Its network must carry an administrator's credentials. */
  readonly env: CutEnvironment;
  /** How long `take` tries for a complete cut. Default 4,000. */
  readonly retryMs?: number;
}

interface Attempt {
  readonly cut: Cut;
  readonly pausedMs: number;
  readonly needsLongerHold: boolean;
}

/**
 * `take` throws UNAVAILABLE if no store answers, OPERATION_REFUSED during a
 * restore or a drill, PERMISSION_DENIED or CANCELLED. `close` ends the connections to the stores, and leaves
 * `admin` open.
 */
export function cutSource({ admin, env, retryMs = 4_000 }: CutSourceOptions): CutSource & { close(): void } {
  const { clock, scheduler } = env;
  const stores = new StoreConnections(admin, env.net);
  let holdMs = MIN_HOLD_MS;

  async function refresh(signal: AbortSignal | undefined): Promise<void> {
    await stores.refresh(signal);
    if (stores.isRestoring) throw restoring();
    if (stores.restoredFrom === DRILL_MARK)
      throw new RheaError("OPERATION_REFUSED", IN_DRILL, { details: { summary: IN_DRILL } });
  }

  async function take(signal?: AbortSignal): Promise<Cut> {
    await refresh(signal);
    const deadlineMs = clock.monotonicMs() + retryMs;
    for (let count = 1; signal?.aborted !== true; count++) {
      const { reachable, failures } = await stores.probe(
        Math.min(count * PROBE_TIMEOUT_MS.first, PROBE_TIMEOUT_MS.longest),
      );
      const outcome = await attempt(env, stores, reachable, holdMs);
      if (outcome === "restoring") {
        // A store learns of the end of a restore only with its next heartbeat.
        if (clock.monotonicMs() >= deadlineMs) throw restoring();
        await sleep(scheduler, RESTORING_RETRY_MS);
        await refresh(signal);
        continue;
      }
      const { cut, pausedMs, needsLongerHold } = outcome;
      if (!needsLongerHold && pausedMs < holdMs / 8)
        holdMs = Math.max(MIN_HOLD_MS, Math.floor(HOLD_DECAY_RATIO * holdMs));
      if (cut.gaps.length === 0) return cut;
      if (needsLongerHold) holdMs = Math.min(MAX_CUT_HOLD_MS, 2 * holdMs);
      const delayMs = Math.max(count * RETRY_STEP_MS, RETRY_PER_PAUSE_RATIO * pausedMs);
      if (clock.monotonicMs() >= deadlineMs) {
        if (reachable.length > 0) return cut;
        throw new RheaError("UNAVAILABLE", `no store can be reached for a backup: ${failures[0] ?? "PD lists none"}`);
      }
      void cut.close();
      await sleep(scheduler, delayMs);
    }
    throw new RheaError("CANCELLED", "the backup was cancelled");
  }

  return { take, close: () => stores.close() };
}

function restoring(): RheaError {
  return new RheaError(
    "OPERATION_REFUSED",
    "the cluster is being restored; it can be backed up once that has finished",
    { details: { summary: "the cluster is being restored" } },
  );
}

async function attempt(
  env: CutEnvironment,
  { clusterId, restoredFrom, bootstrappedAtMs, hasStandbyGate }: StoreConnections,
  connections: readonly StoreConnection[],
  holdMs: number,
): Promise<Attempt | "restoring"> {
  const { clock, rng } = env;
  const cutId = rng.bytes(12).toString("hex");
  const beganMs = clock.monotonicMs();
  // Stores answer after half of the hold at the latest. The last quarter is left for the release.
  const holds = await Promise.allSettled(
    connections.map(({ id, control }) =>
      control.unary(BackupMethods.Hold, { ...id, cutId, holdMs }, { timeoutMs: Math.floor(0.75 * holdMs) }),
    ),
  );
  const timeMs = Math.floor(clock.wallMs());
  const pausedMs = Math.min(holdMs, clock.monotonicMs() - beganMs);
  const releases = await Promise.allSettled(
    connections.map(async ({ id, control }, at) => ({
      storeId: id.storeId,
      wasHeld: holds[at]?.status === "fulfilled",
      ...(await control.unary(BackupMethods.Release, { ...id, cutId }, { timeoutMs: RELEASE_TIMEOUT_MS + holdMs })),
    })),
  );
  const reports = releases.flatMap((release) => (release.status === "fulfilled" ? [release.value] : []));
  const { regions, gaps, storeIds } = selectRegions(reports);
  const opened = openCut(env, cutId, connections, storeIds);
  const isMirror = reports.some(({ leaders }) => leaders.some((leader) => leader.isMirror));
  if (isMirror || (!hasStandbyGate && reports.some((report) => report.restoring))) {
    await opened.close();
    if (isMirror) throw new RheaError("OPERATION_REFUSED", NOT_PRIMARY, { details: { summary: NOT_PRIMARY } });
    return "restoring";
  }
  const storeBoots = reports.map(({ boot }) => boot).sort();
  const toleranceMs = CLOCK_TOLERANCE_MS + clock.monotonicMs() - beganMs;
  const storeTimesMs = reports.map(({ wallMs }) => (Math.abs(wallMs - timeMs) <= toleranceMs ? timeMs : wallMs));
  const skips = reports.flatMap((report) => report.skipped ?? []);
  const highest = (end: "from" | "to"): number => Math.max(0, ...skips.map((each) => each[end]));
  const past = { restoredFrom, bootstrappedAtMs, skipped: { from: highest("from"), to: highest("to") } };
  return {
    cut: { clusterId, ...past, timeMs, storeTimesMs, storeBoots, regions, gaps, ...opened },
    pausedMs,
    needsLongerHold: reports.some(({ wasHeld, needsLongerHold }) => needsLongerHold || !wasHeld),
  };
}
