/**
 * One pass of a leader over its region's expired rows, in one term and one range.
 *
 * The pass only proposes deletions. Apply checks each row again, so a row that was rewritten meanwhile survives. The
 * last entry raises the region's hint, a lower bound on all its expiry times, so every row that the pass leaves must
 * count towards `#earliest`.
 */
import { fromLatin1 } from "@rhea/common";
import { CommandKind, SNAPSHOT_LIMITS, Sweep, type SweepInit } from "@rhea/proto";
import { scanCostMs } from "../base/time-slices.js";
import type { ExpiryEntry } from "../format/expiry-index.js";
import { expiryOf } from "../format/value-envelope.js";
import type { KvEntry } from "../kv/engine.js";
import { notLeaderError } from "../region/epoch-errors.js";
import { isRowIn, readRows, scanRows } from "../region/expiry/expiring-rows.js";
import { isInGracePeriod } from "../region/expiry/expiry-group.js";
import { STEP_BYTES } from "../region/expiry/sweep-step.js";
import { ENTRY_KEYS } from "../region/proposals.js";
import { execute } from "../region/region-handle.js";
import type { Region } from "../region/region.js";
import { unlockedRows } from "../region/transactions/apply-guards.js";

/** A pass that postpones more rows leaves no cursor. */
const MAX_POSTPONED_ROWS = 16_384;

/** An expired row that is in its group's grace period, or locked by a transaction. */
interface PostponedRow extends ExpiryEntry {
  /** The region time from which it is worth reading again. */
  readonly retryAt: number;
}

/** Where the next pass resumes. Postponed rows hold the hint back, so starting there would repeat work. */
export interface SweepCursor {
  /** A split, a merge and a snapshot replace this object, which invalidates the cursor. */
  readonly descriptor: Region["descriptor"];
  /** Invariant: every row that expires before this region time is in `postponed`. */
  readonly from: number;
  readonly postponed: readonly PostponedRow[];
}

export class SweepPass {
  /**
   * The estimated time spent on rows that have not expired, by which scans are throttled. Expired rows do not count, so
   * that the sweep keeps up with their writers.
   */
  costMs = 0;
  /** When the first grace period of a postponed row ends, in region time. */
  graceEndsAt = Infinity;
  /** The cursor for the next pass. It is replaced only when this pass completes, so it stays valid after a failure. */
  cursor: SweepCursor | undefined;
  readonly #region: Region;
  readonly #descriptor: Region["descriptor"];
  readonly #term: number | undefined;
  readonly #postponed = new Map<string, PostponedRow>();
  /** A lower bound on the expiry of the rows that the pass leaves. */
  #earliest = Infinity;
  /** Expired rows that are not proposed yet, and their size. */
  #batch = { rows: [] as Buffer[], bytes: 0 };

  constructor(region: Region, cursor: SweepCursor | undefined) {
    this.#region = region;
    this.#descriptor = region.descriptor;
    this.#term = region.node?.term;
    this.cursor = cursor?.descriptor === region.descriptor ? cursor : undefined;
  }

  /** Runs the pass, and yields after each bounded step. Throws what a write throws, and CORRUPTION. */
  async *steps(): AsyncGenerator<void> {
    const region = this.#region;
    const { expiryIndexes, overlay } = region.context;
    // From this entry on, every replica tracks the expiry times of new writes, which the pass may miss.
    await this.#propose({ begins: true });
    const { scanIndex } = region.expiries;
    const { timestamp } = region.time;
    const isIndexed = expiryIndexes.isComplete(region.regionId);
    for await (const rows of isIndexed ? this.#dueRows(timestamp) : scanRows(overlay, this.#descriptor)) {
      this.#requireLead();
      for (const row of rows) {
        this.#examine(row);
        if (this.#batch.rows.length >= ENTRY_KEYS || this.#batch.bytes >= STEP_BYTES / 2) await this.#propose({});
      }
      yield;
    }
    await this.#propose({ ends: scanIndex, earliest: this.#earliest === Infinity ? 0 : this.#earliest });
    if (region.expiries.completedScanIndex !== scanIndex) return;
    const postponed = [...this.#postponed.values()];
    const isUseful = postponed.length > 0 && postponed.length <= MAX_POSTPONED_ROWS;
    this.cursor = isUseful ? { descriptor: this.#descriptor, from: timestamp, postponed } : undefined;
  }

  /** The rows that the index or the cursor lists as due at `timestamp`. */
  async *#dueRows(timestamp: number): AsyncGenerator<KvEntry[]> {
    const region = this.#region;
    const { expiryIndexes, overlay } = region.context;
    const from = this.cursor?.from ?? region.expiries.earliest ?? timestamp;
    const keys = new Set<string>();
    for (const row of this.cursor?.postponed ?? []) {
      if (row.retryAt > timestamp) this.#postpone(row);
      else keys.add(row.key);
    }
    // Reading from a later time than `timestamp` could filter out the entry that ends the read.
    for await (const entries of expiryIndexes.read(region.regionId, Math.min(from, timestamp), timestamp)) {
      for (const { key, expiresAt } of entries) {
        if (expiresAt > timestamp) this.#earliest = Math.min(this.#earliest, expiresAt);
        else if (isRowIn(key, this.#descriptor)) keys.add(key);
      }
      if (keys.size < ENTRY_KEYS) continue;
      yield* readRows(region, overlay, [...keys]);
      keys.clear();
    }
    yield* readRows(region, overlay, [...keys]);
  }

  #examine({ key, value }: KvEntry): void {
    const { timestamp } = this.#region.time;
    const expiresAt = expiryOf(value);
    if (expiresAt > timestamp) {
      this.#earliest = Math.min(this.#earliest, expiresAt);
      this.costMs += scanCostMs(1, key.length + value.length);
    } else if (isInGracePeriod(value, timestamp)) {
      this.#postpone({ key, expiresAt, retryAt: expiresAt + SNAPSHOT_LIMITS.expirySkewMs });
    } else if (unlockedRows(this.#region, [key]).length === 0) {
      this.#postpone({ key, expiresAt, retryAt: expiresAt });
    } else {
      this.#batch.rows.push(fromLatin1(key));
      this.#batch.bytes += key.length + value.length;
    }
  }

  #postpone(row: PostponedRow): void {
    this.#earliest = Math.min(this.#earliest, row.expiresAt);
    if (row.retryAt > row.expiresAt) this.graceEndsAt = Math.min(this.graceEndsAt, row.retryAt);
    if (this.#postponed.size <= MAX_POSTPONED_ROWS) this.#postponed.set(row.key, row);
  }

  /** Proposes the batch under the pass's epoch. After a split it is rejected, so no region deletes another's rows. */
  async #propose(step: SweepInit): Promise<void> {
    this.#requireLead();
    const value = Sweep.encode({ ...step, rows: this.#batch.rows }).finish();
    this.#batch = { rows: [], bytes: 0 };
    await execute(this.#region, { kind: CommandKind.CMD_SWEEP, value }, this.#descriptor.epoch);
  }

  /** Aborts the pass after a leader change, because a snapshot may have replaced the rows. */
  #requireLead(): void {
    if (!this.#region.isLeader || this.#region.node?.term !== this.#term) throw notLeaderError(this.#region);
  }
}
