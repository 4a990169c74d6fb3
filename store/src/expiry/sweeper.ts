/**
 * Background TTL expiry for the regions that this store leads: advances each region's replicated clock and proposes the
 * deletion of expired rows.
 */
import { RheaError, fromLatin1 } from "@rhea/common";
import { CommandKind, SNAPSHOT_LIMITS, Sweep, type SweepInit } from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import { createBackgroundYielder, scanCostMs } from "../base/time-slices.js";
import { execute } from "../region/region-handle.js";
import { USER_NAMESPACES, namespaceRange } from "../format/keys.js";
import { decodeEnvelope, expiryOf } from "../format/value-envelope.js";
import { inSlices } from "../kv/engine.js";
import { notLeaderError } from "../region/epoch-errors.js";
import { ENTRY_KEYS } from "../region/proposals.js";
import type { Region } from "../region/region.js";
import { isInGracePeriod } from "../region/expiry/expiry-group.js";
import { STEP_BYTES } from "../region/expiry/sweep-step.js";

/**
 * Time that no entry records is lost at a restart, so frequent restarts would prevent expiry. A no-op is therefore
 * proposed when unrecorded time reaches this share of the time to the next expiry, or of the uptime, within these
 * bounds.
 */
const UNRECORDED_TIME = { share: 1 / 4, leastMs: 2_000, mostMs: 300_000 } as const;
/** Clock advances per tick. Each wakes a quiesced raft group. */
const MAX_CLOCK_ADVANCES = 256;
const SLICE_ROWS = 512;
/** After a scan, the region and the whole store are throttled for these multiples of its cost. */
const THROTTLE_RATIO = { region: 100, regionLeastMs: 5_000, store: 20 } as const;
/** Scanning continues while the accumulated throttle delay is below one tick. */
const MAX_THROTTLE_DEBT_MS = 1_000;

export class Sweeper {
  readonly #env: StoreEnvironment;
  readonly #startedMs: number;
  readonly #regionThrottledUntilMs = new WeakMap<Region, number>();
  #throttledUntilMs = 0;
  #isSweeping = false;

  constructor(env: StoreEnvironment) {
    this.#env = env;
    this.#startedMs = env.clock.monotonicMs();
  }

  /** Called once a second. What fails is due again later. */
  tick(regions: Iterable<Region>): void {
    const nowMs = this.#env.clock.monotonicMs();
    const due: { region: Region; overdueMs: number }[] = [];
    const behind: { region: Region; overdueMs: number }[] = [];
    for (const region of regions) {
      const { earliest = Infinity } = region.expiries;
      const nextEnd = Math.min(earliest, region.context.keyspaces.earliestLeaseEnd(region));
      if (nextEnd === Infinity || !region.isLeader) continue;
      const [now, timestamp] = [region.time.now(), region.time.timestamp];
      if (earliest <= now && (this.#regionThrottledUntilMs.get(region) ?? 0) <= nowMs)
        due.push({ region, overdueMs: now - earliest });
      const shareMs = UNRECORDED_TIME.share * Math.min(nextEnd - timestamp, nowMs - this.#startedMs);
      const overdueMs = now - timestamp - Math.min(Math.max(shareMs, UNRECORDED_TIME.leastMs), UNRECORDED_TIME.mostMs);
      if (overdueMs >= 0) behind.push({ region, overdueMs });
    }
    for (const region of oldestFirst(behind).slice(0, MAX_CLOCK_ADVANCES))
      region.advanceClock().catch((error: unknown) => this.#onFailed(region, error));
    if (due.length > 0 && !this.#isSweeping) void this.#sweep(oldestFirst(due));
  }

  async #sweep(regions: readonly Region[]): Promise<void> {
    const { clock, scheduler } = this.#env;
    const maybeYield = createBackgroundYielder(clock, scheduler);
    this.#isSweeping = true;
    for (const region of regions) {
      if (this.#throttledUntilMs > clock.monotonicMs() + MAX_THROTTLE_DEBT_MS) break;
      const scan = new SweepScan(region);
      await scan.run(maybeYield).catch((error: unknown) => this.#onFailed(region, error));
      const nowMs = clock.monotonicMs();
      const leastMs = scan.hasPostponed ? SNAPSHOT_LIMITS.expirySkewMs : THROTTLE_RATIO.regionLeastMs;
      this.#regionThrottledUntilMs.set(region, nowMs + Math.max(leastMs, THROTTLE_RATIO.region * scan.costMs));
      this.#throttledUntilMs = Math.max(nowMs, this.#throttledUntilMs) + THROTTLE_RATIO.store * scan.costMs;
    }
    this.#isSweeping = false;
  }

  #onFailed(region: Region, thrown: unknown): void {
    const error = RheaError.from(thrown);
    const fields = { regionId: region.regionId, code: error.code };
    if (error.code === "CORRUPTION") region.reportFault(error);
    else this.#env.logger.log(error.retryable ? "debug" : "warn", `expiry is put off: ${error.message}`, fields);
  }
}

function oldestFirst(items: { region: Region; overdueMs: number }[]): Region[] {
  return items.sort((a, b) => b.overdueMs - a.overdueMs).map(({ region }) => region);
}

/** One pass over all rows of a region, in one term and one range. It has one entry in progress at a time. */
class SweepScan {
  /** Counts only surviving rows. Expired rows cost their writers as much, so they cause no throttling. */
  costMs = 0;
  /** Whether it left expired rows for the grace period of their group. */
  hasPostponed = false;
  readonly #region: Region;
  readonly #descriptor: Region["descriptor"];
  readonly #term: number | undefined;

  constructor(region: Region) {
    this.#region = region;
    this.#descriptor = region.descriptor;
    this.#term = region.node?.term;
  }

  /** Throws what a write throws, and CORRUPTION. */
  async run(maybeYield: () => Promise<void>): Promise<void> {
    const region = this.#region;
    const { start, end } = this.#descriptor;
    // From this entry on, every replica tracks the expiry times of new writes, which the scan may miss.
    await this.#propose({ begins: true });
    const { scanIndex } = region.expiries;
    let rows: Buffer[] = [];
    let [bytes, earliest] = [0, Infinity];
    for (const namespace of USER_NAMESPACES) {
      const iterator = region.context.overlay.iterate(namespaceRange(namespace, start, end));
      for await (const slice of inSlices(iterator, SLICE_ROWS)) {
        this.#requireLead();
        for (const { key, value } of slice) {
          decodeEnvelope(key, value);
          const expiresAt = expiryOf(value);
          const isPostponed = expiresAt <= region.time.timestamp && isInGracePeriod(value, region.time.timestamp);
          this.hasPostponed ||= isPostponed;
          if (expiresAt > region.time.timestamp || isPostponed) {
            earliest = Math.min(earliest, expiresAt);
            if (!isPostponed) this.costMs += scanCostMs(1, key.length + value.length);
            continue;
          }
          rows.push(fromLatin1(key));
          bytes += key.length + value.length;
          if (rows.length < ENTRY_KEYS && bytes < STEP_BYTES / 2) continue;
          await this.#propose({ rows });
          [rows, bytes] = [[], 0];
        }
        await maybeYield();
      }
    }
    await this.#propose({ rows, ends: scanIndex, earliest: earliest === Infinity ? 0 : earliest });
  }

  /** Proposes a step under the scan's epoch. After a split it is rejected, so a region never deletes another's rows. */
  async #propose(step: SweepInit): Promise<void> {
    this.#requireLead();
    const command = { kind: CommandKind.CMD_SWEEP, value: Sweep.encode(step).finish() };
    await execute(this.#region, command, this.#descriptor.epoch);
  }

  /** Aborts the scan after a leader change, because a snapshot may have replaced the rows. */
  #requireLead(): void {
    if (!this.#region.isLeader || this.#region.node?.term !== this.#term) throw notLeaderError(this.#region);
  }
}
