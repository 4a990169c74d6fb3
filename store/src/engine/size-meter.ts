/** Measures regions that changed much: one walk at a time over the rows, in slices, giving size, keys and the key near the middle by bytes. */
import type { Clock } from "@rhea/common";
import type { KeyRange } from "../format/descriptor.js";
import { USER_NAMESPACES, namespaceRange } from "../format/keys.js";
import { inSlices } from "../kv/engine.js";
import type { Extent } from "../region/load.js";
import type { Region } from "../region/region.js";
import { createPacer } from "./pacer.js";

/** Samples kept of one walk; beyond it every second one is dropped and the spacing doubles. */
const MAX_SAMPLES = 512;
const SLICE_ROWS = 512;
/** A small region that is overwritten all the time is always due. So a walk is followed by a rest of so many times its length, in which only urgent ones are made. */
const REST = { times: 100, mostMs: 20_000 } as const;

/** What a walk found. */
export interface Measurement {
  readonly bytes: number;
  readonly keys: number;
  /** Engine-free key (Latin-1) with about half of the bytes below it; undefined where no key splits the region. */
  readonly middleKey: string | undefined;
}

/** A key, and the bytes from the sample before up to it. */
interface Sample {
  readonly key: string;
  readonly bytes: number;
}

/** Walks a region's values, locks and sequences. */
export async function measureRegion(region: Region): Promise<Measurement> {
  const range = region.descriptor;
  const walks = await Promise.all(USER_NAMESPACES.map((namespace) => walk(region, namespace, range)));
  const bytes = walks.reduce((sum, one) => sum + one.bytes, 0);
  const samples = walks.flatMap((one) => one.samples).sort((a, b) => (a.key < b.key ? -1 : 1));
  let below = 0;
  let middle: { key: string; miss: number } | undefined;
  for (const sample of samples) {
    below += sample.bytes;
    const miss = Math.abs(below - bytes / 2);
    if (middle === undefined || miss < middle.miss) middle = { key: sample.key, miss };
  }
  return { bytes, keys: walks.reduce((sum, one) => sum + one.keys, 0), middleKey: middle?.key };
}

async function walk(
  { context }: Region,
  namespace: string,
  { start, end }: KeyRange,
): Promise<Extent & { readonly samples: readonly Sample[] }> {
  const pace = createPacer(context.env.clock, context.env.scheduler);
  const iterator = context.overlay.iterate(namespaceRange(namespace, start, end));
  let marks: { key: string; below: number }[] = [];
  let spacing = 1;
  let bytes = 0;
  let keys = 0;
  for await (const rows of inSlices(iterator, SLICE_ROWS)) {
    for (const { key, value } of rows) {
      const userKey = key.slice(1);
      // The region's own start would leave nothing on the left.
      if (keys > 0 && keys % spacing === 0 && userKey > start) marks.push({ key: userKey, below: bytes });
      if (marks.length > MAX_SAMPLES) {
        marks = marks.filter((_, i) => i % 2 === 1);
        spacing *= 2;
      }
      bytes += key.length + value.length;
      keys++;
    }
    await pace();
  }
  const samples = marks.map(({ key, below }, i) => ({ key, bytes: below - (marks[i - 1]?.below ?? 0) }));
  return { bytes, keys, samples };
}

/** Measures due regions one after the other. */
export class SizeMeter {
  /** Above this PD splits a region; undefined before PD has said. */
  limit: Extent | undefined;
  #isRunning = false;
  #restsUntilMs = 0;
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Measures those of `regions` that are led here (only they report) and due, unless a round is under way. Errors go to the region's next reader. */
  async run(regions: Iterable<Region>): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      const isResting = this.#clock.monotonicMs() < this.#restsUntilMs;
      for (const region of [...regions]) {
        if (!region.isLeader || !region.load.isDue(this.limit, isResting)) continue;
        if (region.exclusive !== undefined) continue;
        const { version } = region.descriptor.epoch;
        const before = { ...region.load.total };
        const beganMs = this.#clock.monotonicMs();
        const { bytes, keys } = await measureRegion(region);
        this.#restAfter(beganMs);
        if (region.descriptor.epoch.version !== version) continue;
        region.load.measured({ bytes, keys }, before);
        region.context.onChanged(region);
      }
    } finally {
      this.#isRunning = false;
    }
  }

  #restAfter(beganMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const untilMs = Math.max(nowMs, this.#restsUntilMs) + REST.times * (nowMs - beganMs);
    this.#restsUntilMs = Math.min(untilMs, nowMs + REST.mostMs);
  }
}
