/**
 * Raises the counters of regions whose voters have all started from copied files (docs/internals/counters.md). Nobody
 * knows which revisions and sequence numbers the originals issued after the copy, so each leader adds a forced
 * recovery's margins. The store serves no client until it has applied them.
 */
import { RheaError, firstWhere, fromLatin1, type Environment, type TimerHandle } from "@rhea/common";
import { CommandKind, FenceMode, Raise, defaultMargins, toBytes } from "@rhea/proto";
import type { RaftHost } from "@rhea/raft";
import type { RestoreGate } from "../base/restore-gate.js";
import { execute } from "../region/region-handle.js";
import type { Region } from "../region/region.js";

const POLL_MS = 25;
/** A leader that has not raised a region by then has heard of an original that this store has missed. */
const LEADER_WAIT_MS = 10_000;
/** No log that is replayed comes near this, so a region that has advanced so far has been raised. */
const LEAST_MARGIN = defaultMargins(0, "recovery").revision;

interface Dependencies extends Pick<Environment, "clock" | "scheduler" | "logger"> {
  readonly host: Pick<RaftHost, "originOf">;
  readonly gate: RestoreGate;
  readonly regions: () => Iterable<Region>;
}

export class CopiedCounters {
  readonly #store: Dependencies;
  /** The regions as the copy had them, in key order. Empty once none is left to raise. */
  #copied: readonly { readonly start: string; readonly revision: number }[];
  /** A lost merge may have raised any revision to its neighbour's, so all regions start from the highest. */
  readonly #highestRevision: number;
  readonly #newestTimeMs: number;
  readonly #raising = new Set<Region>();
  /** Since when each region has followed a leader on another store, in monotonic time. */
  readonly #followingSinceMs = new Map<Region, number>();
  #timer: TimerHandle | undefined;

  /** Call it before the host starts. */
  constructor(store: Dependencies) {
    this.#store = store;
    const regions = [...store.regions()].filter(
      ({ state, regionId }) => state === "live" && store.host.originOf(regionId) !== "original",
    );
    this.#copied = regions
      .map(({ descriptor: { start }, revision }) => ({ start, revision }))
      .sort((a, b) => (a.start < b.start ? -1 : 1));
    this.#highestRevision = regions.reduce((max, { revision }) => Math.max(max, revision), 0);
    this.#newestTimeMs = regions.reduce((max, { time }) => Math.max(max, time.timestamp), 0);
    this.#poll();
  }

  /** Whether a region may still need its counters raised. */
  get isUnresolved(): boolean {
    return this.#copied.length > 0;
  }

  /** Whether a region runs with the counters of the copy. */
  get isRaising(): boolean {
    return this.isUnresolved && this.#unraised().some((region) => this.#runsOnCopies(region));
  }

  close(): void {
    this.#timer?.cancel();
  }

  #runsOnCopies({ regionId }: Region): boolean {
    return this.#store.host.originOf(regionId) === "copies";
  }

  /** A standby's counters are raised by its promotion. */
  #unraised(): Region[] {
    return [...this.#store.regions()].filter((region) => {
      const { state, hasLeft, fault, fence, descriptor, regionId } = region;
      if (state !== "live" || hasLeft || fault !== undefined || fence?.mode === FenceMode.FENCE_MIRROR) return false;
      const copied = this.#copied[firstWhere(this.#copied, ({ start }) => start > descriptor.start) - 1];
      if (copied === undefined || region.revision >= copied.revision + LEAST_MARGIN) return false;
      return this.#store.host.originOf(regionId) !== "original" && !this.#isLeftToLeader(region);
    });
  }

  #isLeftToLeader(region: Region): boolean {
    return this.#store.clock.monotonicMs() - (this.#followingSinceMs.get(region) ?? Infinity) > LEADER_WAIT_MS;
  }

  #poll(): void {
    const unraised = this.isUnresolved ? this.#unraised() : [];
    if (unraised.length === 0) {
      this.#copied = [];
      this.#followingSinceMs.clear();
      return;
    }
    for (const region of unraised) {
      if (region.isLeader || region.leader === undefined) this.#followingSinceMs.delete(region);
      else if (!this.#followingSinceMs.has(region)) this.#followingSinceMs.set(region, this.#store.clock.monotonicMs());
      // A merge that is under way ends first, or it would bring in sequences without a margin.
      const canRaise = region.isLeader && !region.isCatchingUp && region.mergeState === undefined;
      if (canRaise && this.#runsOnCopies(region) && !this.#raising.has(region)) void this.#raise(region);
    }
    this.#timer = this.#store.scheduler.setTimer(POLL_MS, () => this.#poll());
  }

  async #raise(region: Region): Promise<void> {
    const { clock, logger, gate } = this.#store;
    const { regionId, descriptor, revision: from } = region;
    // Region time stands still during downtime, which only makes the margins larger.
    const copiedAtMs = region.time.timestamp || this.#newestTimeMs || clock.wallMs();
    const margins = defaultMargins(clock.wallMs() - copiedAtMs, "recovery");
    const revision = Math.max(this.#highestRevision, from) + margins.revision;
    const value = toBytes(Raise, { revision, sequenceMargin: margins.sequence, keyspaceMargin: margins.revision });
    const range = { key: fromLatin1(descriptor.start), endKey: fromLatin1(descriptor.end) };
    this.#raising.add(region);
    try {
      await gate.noteSkipped({ from, to: revision });
      await execute(region, { kind: CommandKind.CMD_RAISE, ...range, value }, descriptor.epoch);
      const fields = { regionId, revisionMargin: margins.revision, sequenceMargin: margins.sequence };
      logger.log("warn", "raised the counters of a region that has started from copies: later writes are lost", fields);
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      logger.log("debug", "could not raise a copied region's counters yet", { regionId, code, error: message });
    } finally {
      this.#raising.delete(region);
    }
  }
}
