/** The background work of a store for rows that expire: it keeps region time in the log, and has expired rows deleted. Only in regions that it leads. */
import { RheaError, fromLatin1 } from "@rhea/common";
import { CommandKind, Sweep, type SweepInit } from "@rhea/proto";
import type { StoreEnvironment } from "../engine/api.js";
import { createBackgroundPacer, walkCostMs } from "../engine/pacer.js";
import { execute } from "../engine/region-handle.js";
import { USER_NAMESPACES, namespaceRange } from "../format/keys.js";
import { decodeEnvelope, expiryOf } from "../format/value-envelope.js";
import { inSlices } from "../kv/engine.js";
import { notLeaderError } from "../region/epoch-errors.js";
import { ENTRY_KEYS } from "../region/proposals.js";
import type { Region } from "../region/region.js";
import { STEP_BYTES } from "./sweep-step.js";

/**
 * Time that is in no entry is lost at a restart, and rows would never expire under restarts that come more often than their TTL. So it is pushed
 * when it reaches this share of the wait for the next expiry, or of the time since the start, within these bounds.
 */
const UNSTAMPED = { share: 1 / 4, leastMs: 2_000, mostMs: 300_000 } as const;
/** Regions whose time is pushed in one tick: each is woken for it. */
const PUSHES_AT_ONCE = 256;
const SLICE_ROWS = 512;
/** After a walk its region rests so many times what it cost, and the store as a whole. */
const REST = { region: 100, regionLeastMs: 5_000, store: 20 } as const;
/** The store goes on while it owes less rest than this: the time between two ticks. */
const REST_OWED_MS = 1_000;

export class Sweeper {
  readonly #env: StoreEnvironment;
  readonly #startedMs: number;
  readonly #regionRestsUntilMs = new WeakMap<Region, number>();
  #restsUntilMs = 0;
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
      const [now, stamp] = [region.time.now(), region.time.stamp];
      if (earliest <= now && (this.#regionRestsUntilMs.get(region) ?? 0) <= nowMs)
        due.push({ region, overdueMs: now - earliest });
      const shareMs = UNSTAMPED.share * Math.min(nextEnd - stamp, nowMs - this.#startedMs);
      const overdueMs = now - stamp - Math.min(Math.max(shareMs, UNSTAMPED.leastMs), UNSTAMPED.mostMs);
      if (overdueMs >= 0) behind.push({ region, overdueMs });
    }
    for (const region of oldestFirst(behind).slice(0, PUSHES_AT_ONCE))
      region.pushTime().catch((error: unknown) => this.#onFailed(region, error));
    if (due.length > 0 && !this.#isSweeping) void this.#sweep(oldestFirst(due));
  }

  async #sweep(regions: readonly Region[]): Promise<void> {
    const { clock, scheduler } = this.#env;
    const pace = createBackgroundPacer(clock, scheduler);
    this.#isSweeping = true;
    for (const region of regions) {
      if (this.#restsUntilMs > clock.monotonicMs() + REST_OWED_MS) break;
      const walk = new Walk(region);
      await walk.run(pace).catch((error: unknown) => this.#onFailed(region, error));
      const nowMs = clock.monotonicMs();
      this.#regionRestsUntilMs.set(region, nowMs + Math.max(REST.regionLeastMs, REST.region * walk.costMs));
      this.#restsUntilMs = Math.max(nowMs, this.#restsUntilMs) + REST.store * walk.costMs;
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

/** One pass over all rows of a region, in one term and one range. It has one entry under way at a time. */
class Walk {
  /** Of the rows that stay. Those that go cost their writers as much, so they earn no rest. */
  costMs = 0;
  readonly #region: Region;
  readonly #descriptor: Region["descriptor"];
  readonly #term: number | undefined;

  constructor(region: Region) {
    this.#region = region;
    this.#descriptor = region.descriptor;
    this.#term = region.node?.term;
  }

  /** Throws what a write throws, and CORRUPTION. */
  async run(pace: () => Promise<void>): Promise<void> {
    const region = this.#region;
    const { start, end } = this.#descriptor;
    // From this entry on every replica notes what is written, which the walk may not see.
    await this.#propose({ begins: true });
    const { walkIndex } = region.expiries;
    let rows: Buffer[] = [];
    let [bytes, earliest] = [0, Infinity];
    for (const namespace of USER_NAMESPACES) {
      const iterator = region.context.overlay.iterate(namespaceRange(namespace, start, end));
      for await (const slice of inSlices(iterator, SLICE_ROWS)) {
        this.#requireLead();
        for (const { key, value } of slice) {
          decodeEnvelope(key, value);
          const expiresAt = expiryOf(value);
          if (expiresAt > region.time.stamp) {
            earliest = Math.min(earliest, expiresAt);
            this.costMs += walkCostMs(1, key.length + value.length);
            continue;
          }
          rows.push(fromLatin1(key));
          bytes += key.length + value.length;
          if (rows.length < ENTRY_KEYS && bytes < STEP_BYTES / 2) continue;
          await this.#propose({ rows });
          [rows, bytes] = [[], 0];
        }
        await pace();
      }
    }
    await this.#propose({ rows, ends: walkIndex, earliest: earliest === Infinity ? 0 : earliest });
  }

  /** After a split the epoch refuses it, so that no region deletes rows of another. */
  async #propose(step: SweepInit): Promise<void> {
    this.#requireLead();
    const command = { kind: CommandKind.CMD_SWEEP, value: Sweep.encode(step).finish() };
    await execute(this.#region, command, this.#descriptor.epoch);
  }

  /** Under another leader a snapshot may have replaced the rows. */
  #requireLead(): void {
    if (!this.#region.isLeader || this.#region.node?.term !== this.#term) throw notLeaderError(this.#region);
  }
}
