/** Measures the users' prefixes in the regions that this store leads, for PD (docs/internals/usage.md). */
import type { Extent, RegionUsageInit } from "@rhea/proto";
import type { StoreEnvironment } from "../base/api.js";
import { createBackgroundYielder, scanCostMs } from "../base/time-slices.js";
import { inSlices } from "../kv/engine.js";
import { isSelected, keysInRow, weightOf } from "../overlay/key-sample.js";
import type { Region } from "../region/region.js";
import { PrefixUsage, rangesOf, type CountKind, type UsagePart } from "../region/size/prefix-usage.js";

const SLICE_ROWS = 512;
/** The fixed cost of a count. */
const BEGIN_COST_MS = 0.3;
/** `large`: any count of a large prefix, which needs it only against keys that were chosen to evade the sample. */
type Kind = CountKind | "large";
/** The estimated time that each kind of count may take per second. */
const BUDGET_MS: Record<Kind, number> = { first: 200, drifted: 15, changed: 10, large: 5 };

export class UsageMeter {
  readonly #env: StoreEnvironment;
  #prefixes = rangesOf([]);
  #large: ReadonlySet<string> = new Set();
  /** The led regions, each with the version of its range and the prefixes that its `size.usage` was made for. */
  readonly #measured = new Map<Region, { version: number; prefixes: unknown }>();
  /** When each part was last counted, so that they take turns. */
  readonly #countedAtMs = new WeakMap<UsagePart, number>();
  readonly #creditMs = { ...BUDGET_MS };
  readonly #running = new Set<Kind>();
  #isClosed = false;

  constructor(env: StoreEnvironment) {
    this.#env = env;
  }

  setPrefixes(prefixes: readonly string[]): void {
    const ranges = rangesOf(prefixes);
    if (JSON.stringify(ranges) !== JSON.stringify(this.#prefixes)) this.#prefixes = ranges;
  }

  /** Takes the prefixes that are so large, over all regions, that the sample is accurate. */
  setLarge(prefixes: readonly string[]): void {
    const [before, after] = [this.#large, new Set(prefixes)];
    this.#large = after;
    for (const { size } of this.#measured.keys())
      if (size.usage?.parts.some(({ prefix }) => before.has(prefix) !== after.has(prefix)))
        size.usage.hasChanged = true;
  }

  /** Call it when this store begins or ceases to lead a region. A follower's rows may be replaced by a snapshot. */
  onLeadership(region: Region, isLeader: boolean): void {
    region.size.usage = undefined;
    if (isLeader) this.#measured.set(region, { version: -1, prefixes: undefined });
    else this.#measured.delete(region);
  }

  /** The usage of the led regions that have a measured prefix: all, or those that changed since the last call. */
  reports(which: "all" | "changed"): RegionUsageInit[] {
    const reports: RegionUsageInit[] = [];
    for (const [{ regionId, descriptor }, usage] of this.#current()) {
      if (!usage.hasChanged && which === "changed") continue;
      usage.hasChanged = false;
      const prefixes = usage.parts.map((part) => part.report(this.#large.has(part.prefix)));
      if (prefixes.length > 0) reports.push({ regionId, version: descriptor.epoch.version, prefixes });
    }
    return reports;
  }

  /** Called once a second. A part whose count fails stays due. */
  async tick(): Promise<void> {
    await Promise.all((Object.keys(BUDGET_MS) as Kind[]).map((kind) => this.#run(kind)));
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Brings each led region's parts up to date with its range and the prefixes. */
  *#current(): Generator<[Region, PrefixUsage]> {
    for (const [region, made] of this.#measured) {
      const { size, descriptor, context, state } = region;
      if (state === "destroyed") this.#measured.delete(region);
      // Until the sample of an earlier release's rows is complete, it changes without a write.
      if (state !== "live" || !size.isSampled || this.#prefixes.length === 0) size.usage = undefined;
      else {
        if (size.usage === undefined || made.version !== descriptor.epoch.version || made.prefixes !== this.#prefixes)
          size.usage = new PrefixUsage(context.sample, descriptor, this.#prefixes, size.usage);
        [made.version, made.prefixes] = [descriptor.epoch.version, this.#prefixes];
        yield [region, size.usage];
      }
    }
  }

  async #run(kind: Kind): Promise<void> {
    this.#creditMs[kind] = Math.min(this.#creditMs[kind], 0) + BUDGET_MS[kind];
    if (this.#running.has(kind) || this.#creditMs[kind] <= 0) return;
    const { clock, scheduler } = this.#env;
    const isDue = (part: UsagePart): boolean =>
      kind === (part.dueCount && this.#large.has(part.prefix) ? "large" : part.dueCount);
    // A range deletion leaves the sample before its rows are hidden.
    const due = [...this.#current()]
      .filter(([region]) => region.exclusive === undefined)
      .flatMap(([region, { parts }]) => parts.filter(isDue).map((part) => ({ region, part, take: part.beginCount() })))
      .sort((a, b) => (this.#countedAtMs.get(a.part) ?? 0) - (this.#countedAtMs.get(b.part) ?? 0));
    const overlay = due[0]?.region.context.overlay;
    if (overlay === undefined || overlay.isBehind) return;
    const maybeYield = createBackgroundYielder(clock, scheduler);
    this.#running.add(kind);
    try {
      // Counts read the engine, because each scan of the overlay would cut its batch short.
      await overlay.flush();
      for (const { region, part, take } of due) {
        if (this.#isClosed || this.#creditMs[kind] <= 0) return;
        if (!isDue(part) || region.size.usage?.parts.includes(part) !== true) continue;
        this.#countedAtMs.set(part, clock.monotonicMs());
        const { keys, bytes } = await this.#count(region, part, take, maybeYield);
        this.#creditMs[kind] -= BEGIN_COST_MS + scanCostMs(keys, bytes);
      }
    } finally {
      this.#running.delete(kind);
    }
  }

  /**
   * Returns what it has read. The correction compares each row with its own weight in the sample, so writes during the
   * count do not distort it.
   */
  async #count(
    { context, size }: Region,
    part: UsagePart,
    take: (correction: Extent) => void,
    maybeYield: () => Promise<void>,
  ): Promise<Extent> {
    const found = { bytes: 0, keys: 0 };
    const correction = { bytes: 0, keys: 0 };
    for (const range of part.ranges) {
      for await (const slice of inSlices(context.kv.iterate(range), SLICE_ROWS)) {
        for (const { key, value } of slice) {
          const bytes = key.length + value.length;
          const missed = 1 - (isSelected(key, bytes) ? weightOf(bytes) : 0);
          [found.bytes, found.keys] = [found.bytes + bytes, found.keys + 1];
          correction.bytes += missed * bytes;
          correction.keys += missed * keysInRow(key);
        }
        await maybeYield();
        if (this.#isClosed) return found;
      }
    }
    await maybeYield(); // many empty parts in a row must yield too
    take(correction);
    if (size.usage !== undefined) size.usage.hasChanged = true;
    return found;
  }
}
