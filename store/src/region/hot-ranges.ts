/**
 * Load-based splitting: finds replicas that stay hot and the key that halves their load (docs/internals/regions.md).
 * One store-wide countdown picks the samples, so an operation costs a subtraction and an idle region costs nothing.
 */
import { fromLatin1, type Clock } from "@rhea/common";
import { userKeyOf, loadOf, type HotRangeInit } from "@rhea/proto";
import type { RegionDescriptor } from "../format/descriptor.js";

/** The time for which a region has to be hot is cut into this many windows. */
const WINDOWS = 5;
/** Samples per window: for a region at the threshold, the minimum for a decision, and the store-wide maximum. */
const SAMPLES = { whenHot: 128, least: 32, most: 2_048 } as const;
/** The share of the load that each side of the key must have: over all windows, and in every single one. */
const LEAST_SHARE = { overall: 0.25, always: 0.15 } as const;
/** Multiples of the golden ratio spread evenly, so sampling does not synchronize with a client's access pattern. */
const GOLDEN = (Math.sqrt(5) - 1) / 2;

interface Sampled {
  readonly descriptor: Pick<RegionDescriptor, "regionId" | "epoch">;
}

/** What a replica served in one window. */
interface Window {
  readonly keys: readonly string[];
  readonly perSecond: number;
}

/** Includes the epoch version, so that samples from before a split or merge do not count. */
const nameOf = ({ regionId, epoch }: Sampled["descriptor"]): string => `${regionId}/${epoch.version}`;

export class HotRanges {
  readonly #clock: Clock;
  /** 0: nothing is sampled. */
  #hotPerSecond = 0;
  #windowMs = 0;
  #beganMs = 0;
  /** The load that one sample stands for. */
  #stride = Infinity;
  #untilSample = Infinity;
  #phase = 0;
  #samples: { readonly of: Sampled["descriptor"]; readonly key: string }[] = [];
  /** The latest consecutive hot windows of each region that is currently hot. */
  #streaks = new Map<string, readonly Window[]>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A replica is hot once it has served `perSecond` keys a second for `forMs`. A rate of 0 disables sampling. */
  configure(perSecond: number, forMs: number): void {
    if (perSecond === this.#hotPerSecond && forMs / WINDOWS === this.#windowMs) return;
    this.#hotPerSecond = perSecond;
    this.#windowMs = forMs / WINDOWS;
    this.#streaks.clear();
    this.#beginWindow();
  }

  /** Counts a read or write of one row. `key`: the engine's, with its namespace. */
  note(region: Sampled, key: string, bytes: number): void {
    if ((this.#untilSample -= loadOf(1, bytes)) <= 0) this.#sample(region, key);
  }

  /**
   * Ends the window if its time is over, and gives the ranges that a split would help. Call it a few times a second.
   */
  take(): HotRangeInit[] {
    const tookMs = this.#clock.monotonicMs() - this.#beganMs;
    if (this.#hotPerSecond === 0 || tookMs < this.#windowMs) return [];
    const regions = new Map<string, { of: Sampled["descriptor"]; keys: string[] }>();
    for (const { of, key } of this.#samples) {
      const region = regions.getOrInsertComputed(nameOf(of), () => ({ of, keys: [] }));
      region.keys.push(key);
    }
    const before = this.#streaks;
    this.#streaks = new Map();
    const found: HotRangeInit[] = [];
    for (const [name, { of, keys }] of regions) {
      const perSecond = (keys.length * this.#stride * 1_000) / tookMs;
      if (perSecond < this.#hotPerSecond || keys.length < SAMPLES.least) continue;
      const windows = [...(before.get(name) ?? []), { keys, perSecond }].slice(-WINDOWS);
      this.#streaks.set(name, windows);
      const half = windows.length < WINDOWS ? undefined : halve(windows);
      if (half === undefined) continue;
      found.push({
        regionId: of.regionId,
        version: of.epoch.version,
        splitKey: fromLatin1(half.key),
        percentBelow: Math.round(100 * half.shareBelow),
        keysPerSecond: Math.round(windows.reduce((sum, window) => sum + window.perSecond, 0) / WINDOWS),
      });
    }
    this.#beginWindow();
    return found;
  }

  #beginWindow(): void {
    this.#beganMs = this.#clock.monotonicMs();
    this.#samples = [];
    this.#stride =
      this.#hotPerSecond === 0 ? Infinity : (this.#hotPerSecond * this.#windowMs) / 1_000 / SAMPLES.whenHot;
    this.#untilSample = this.#stride;
  }

  #sample({ descriptor }: Sampled, key: string): void {
    const sample = { of: descriptor, key: userKeyOf(key) };
    while (this.#untilSample <= 0) {
      if (this.#samples.push(sample) === SAMPLES.most) {
        // Halve the samples by keeping one of each pair, varying which.
        const pairs = this.#samples;
        this.#samples = [];
        for (let i = 0; i < pairs.length; i += 2)
          this.#samples.push(pairs[i + Math.round(this.#nextPhase())] ?? sample);
        this.#stride *= 2;
      }
      this.#untilSample += this.#stride * (0.5 + this.#nextPhase());
    }
  }

  /** In [0, 1). */
  #nextPhase(): number {
    return (this.#phase = (this.#phase + GOLDEN) % 1);
  }
}

/**
 * The key that comes nearest to halving the samples; undefined if a split would not help. That is so for a single hot
 * key, which leaves too little load on the other side, and for a sequential writer, whose load is all on one side in
 * the first window and on the other in the last.
 */
function halve(windows: readonly Window[]): { key: string; shareBelow: number } | undefined {
  const all = windows.flatMap(({ keys }) => keys).sort();
  let at = 0;
  for (let i = 1; i < all.length; i++)
    if (all[i] !== all[i - 1] && Math.abs(i - all.length / 2) < Math.abs(at - all.length / 2)) at = i;
  const [key = "", shareBelow] = [all[at], at / all.length];
  const isEven = (share: number, least: number): boolean => Math.min(share, 1 - share) >= least;
  const helps =
    isEven(shareBelow, LEAST_SHARE.overall) &&
    windows.every(({ keys }) => isEven(keys.filter((one) => one < key).length / keys.length, LEAST_SHARE.always));
  return helps ? { key, shareBelow } : undefined;
}
