/**
 * Deletes the versions that are beyond their limits, in the regions that this store leads (docs/internals/history.md).
 * A write trims its own key, so this is for the keys that nobody writes.
 */
import { RheaError, fromLatin1 } from "@rhea/common";
import { CommandKind, VERSION_ROWS_LEVEL } from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import { createBackgroundYielder, scanCostMs } from "../base/time-slices.js";
import { DATA, HISTORY } from "../format/keys.js";
import { expiryOf } from "../format/value-envelope.js";
import { expiringRows } from "../region/expiry/expiring-rows.js";
import { isCorrectedBy } from "../region/history/clock.js";
import { listHistories } from "../region/history/edit-history.js";
import { storedHistory, verifiedRow } from "../region/history/rows.js";
import { knownDeadlineMs, retentionOf, trimDueMs } from "../region/history/versions.js";
import { ENTRY_KEYS } from "../region/proposals.js";
import { execute } from "../region/region-handle.js";
import type { Region } from "../region/region.js";

/**
 * Unless its policies change, a region's next pass waits at least `leastMs`, and `costRatio` times the last one's cost.
 */
const PAUSE = { leastMs: 10_000, costRatio: 100 } as const;

/** What a region's last pass has found. */
interface Pass {
  readonly descriptor: Region["descriptor"];
  readonly policies: object;
  /** The wall time from which another pass would trim something. */
  readonly dueMs: number;
  /** Monotonic. */
  readonly pausedUntilMs: number;
}

/** Whether the region may have history rows that need trimming. */
export const mayHaveHistory = ({ historyClock, policies }: Region): boolean =>
  historyClock !== undefined || !policies.isEmpty;

export class HistoryTrimmer {
  readonly #env: StoreEnvironment;
  readonly #passes = new WeakMap<Region, Pass>();
  #isRunning = false;

  constructor(env: StoreEnvironment) {
    this.#env = env;
  }

  /** Called once a second, with regions that are not fenced. One pass runs at a time, and one that fails stays due. */
  async tick(regions: readonly Region[]): Promise<void> {
    for (const region of regions) if (!region.isLeader) this.#passes.delete(region);
    if (this.#isRunning) return;
    this.#isRunning = true;
    for (const region of regions.filter(mayHaveHistory)) {
      try {
        if (this.#isDue(region)) await this.#pass(region);
      } catch (thrown) {
        const error = RheaError.from(thrown);
        const fields = { regionId: region.regionId, code: error.code };
        if (error.code === "CORRUPTION") region.reportFault(error);
        else this.#env.logger.log("debug", `trimming history is postponed: ${error.message}`, fields);
      }
    }
    this.#isRunning = false;
  }

  #isDue(region: Region): boolean {
    const { isLeader, isCatchingUp, isFrozen, historyClock, context } = region;
    if (!isLeader || isCatchingUp || isFrozen || context.featureLevel < VERSION_ROWS_LEVEL) return false;
    const [last, wallMs] = [this.#passes.get(region), this.#env.clock.wallMs()];
    if (last?.policies !== region.policies.generation || last.descriptor !== region.descriptor) return true;
    if (historyClock !== undefined && isCorrectedBy(historyClock, wallMs)) return true;
    return wallMs >= last.dueMs && this.#env.clock.monotonicMs() >= last.pausedUntilMs;
  }

  async #pass(region: Region): Promise<void> {
    const { clock, scheduler } = this.#env;
    const maybeYield = createBackgroundYielder(clock, scheduler);
    if (region.historyClock === undefined || isCorrectedBy(region.historyClock, clock.wallMs()))
      await region.advanceClock();
    const { descriptor, policies, historyClock } = region;
    const { generation, parts } = policies;
    if (this.#passes.get(region)?.policies !== generation && parts.some(({ policy }) => policy.history))
      await storeMissingDeadlines(region, maybeYield);
    const nowMs = Math.max(clock.wallMs(), historyClock?.timeMs ?? 0);
    // A version that is replaced from now on is not due any earlier.
    let dueMs = parts.reduce(
      (min, { policy }) => Math.min(min, nowMs + (policy.history?.maxAgeMs ?? Infinity)),
      Infinity,
    );
    let count = 0;
    for (let start: string | undefined = descriptor.start; start !== undefined;) {
      const { histories, next } = await listHistories(region, { start, end: descriptor.end });
      const keys: string[] = [];
      for (const [key, history] of histories) {
        const ownMs = trimDueMs(history, retentionOf(region.policies.at(key)), nowMs);
        const allowedMs = ownMs === 0 ? 0 : Math.max(ownMs, historyClock?.settledAtMs ?? 0);
        if (allowedMs <= nowMs) keys.push(key);
        dueMs = Math.min(dueMs, allowedMs);
      }
      await trimKeys(region, keys);
      [start, count] = [next, count + histories.size];
      await maybeYield();
    }
    const pausedUntilMs = clock.monotonicMs() + Math.max(PAUSE.leastMs, PAUSE.costRatio * scanCostMs(count, 0));
    this.#passes.set(region, { descriptor, policies: generation, dueMs, pausedUntilMs });
  }
}

async function trimKeys(region: Region, keys: readonly string[]): Promise<void> {
  for (let at = 0; at < keys.length; at += ENTRY_KEYS) {
    const entries = keys.slice(at, at + ENTRY_KEYS).map((key) => ({ key: fromLatin1(key) }));
    await execute(region, { kind: CommandKind.CMD_TRIM_HISTORY, entries });
  }
}

/**
 * Gives a history row to each value whose TTL is from before its policy. A restore or a failover drops a value that has
 * just expired, and without that row the key would read as if it had never existed.
 */
async function storeMissingDeadlines(region: Region, maybeYield: () => Promise<void>): Promise<void> {
  const { overlay } = region.context;
  if (region.expiries.earliest === undefined) return;
  for await (const rows of expiringRows(region, overlay)) {
    const keys = rows
      .flatMap(({ key, value }) => (key.startsWith(DATA) && expiryOf(value) !== Infinity ? key.slice(1) : []))
      .filter((key) => {
        const retention = retentionOf(region.policies.at(key));
        const stored = retention && storedHistory(verifiedRow(overlay, HISTORY + key), region.time.timestamp);
        return retention !== undefined && knownDeadlineMs(stored, retention) === 0;
      });
    await trimKeys(region, keys);
    await maybeYield();
  }
}
