/** A key-value engine for tests: in memory, with batches that can be held, failed or lost. Tests only. */
import assert from "node:assert/strict";
import { fromLatin1, isInRange, toLatin1 } from "@rhea/common";
import { VirtualTime } from "@rhea/testkit";
import type { KvBatch, KvEngine, KvEntry, KvIterator, KvRange } from "../kv/engine.js";
import { Overlay, type OverlayOptions } from "../overlay/overlay.js";
import { openBatchMarkers } from "../overlay/batch-markers.js";

/** The engine with the test's levers. */
export interface FakeKv extends KvEngine {
  /** Lets no batch finish until {@link FakeKv.release}. */
  hold(): void;
  release(): void;
  /** Makes the next batch fail. */
  failNext(): void;
  /** Removes a key behind everyone's back. */
  lose(key: string): void;
  /** Writes one behind everyone's back. */
  plant(key: string, value: Buffer): void;
  /** What a crash would leave now. */
  clone(): FakeKv;
}

/** Makes an engine with these contents. */
export function createFakeKv(contents: Readonly<Record<string, string>> = {}): FakeKv {
  const map = new Map<string, Buffer>(Object.entries(contents).map(([key, value]) => [key, fromLatin1(value)]));
  let held: (() => void)[] | undefined;
  let isFailing = false;

  const walk = (source: ReadonlyMap<string, Buffer>, range: KvRange): KvIterator => {
    const rows: KvEntry[] = [...source]
      .filter(([key]) => isInRange(key, range.start, range.end))
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, value]) => ({ key, value }));
    if (range.reverse === true) rows.reverse();
    return { next: async (max) => rows.splice(0, max), close: async () => undefined };
  };
  const batch = (): KvBatch & { operations: (() => void)[] } => {
    const operations: (() => void)[] = [];
    return {
      operations,
      put: (key, value) => {
        const copy = Buffer.from(value);
        operations.push(() => map.set(key, copy));
      },
      delete: (key) => operations.push(() => map.delete(key)),
    };
  };
  return {
    get: (key) => map.get(key),
    batch,
    write: async (written) => {
      await new Promise<void>((resolve) => (held === undefined ? resolve() : held.push(resolve)));
      if (isFailing) {
        isFailing = false;
        throw new Error("the disk said no");
      }
      for (const run of (written as ReturnType<typeof batch>).operations) run();
    },
    iterate: (range) => walk(map, range),
    snapshot: () => {
      const copy = new Map(map);
      return { get: (key) => copy.get(key), iterate: (range) => walk(copy, range), close: async () => undefined };
    },
    clearRange: async (start, end) => {
      for (const key of [...map.keys()]) if (isInRange(key, start, end)) map.delete(key);
    },
    reclaim: async () => undefined,
    close: async () => undefined,
    hold: () => {
      held ??= [];
    },
    release: () => {
      const waiting = held ?? [];
      held = undefined;
      for (const resolve of waiting) resolve();
    },
    failNext: () => {
      isFailing = true;
    },
    lose: (key) => void map.delete(key),
    plant: (key, value) => void map.set(key, value),
    clone: () => createFakeKv(Object.fromEntries([...map].map(([key, value]) => [key, toLatin1(value)]))),
  };
}

/** An overlay on `kv` whose batches take no turns of their own and must not fail. */
export async function openOverlay(kv: KvEngine, given: Partial<OverlayOptions> = {}): Promise<Overlay> {
  const { markers } = await openBatchMarkers(kv);
  const pause = () => Promise.resolve();
  return new Overlay({
    kv,
    markers,
    maxBytes: 1 << 20,
    batchMs: 0,
    batchWrites: 2_560,
    scheduler: new VirtualTime().scheduler,
    pause,
    onFailed: assert.ifError,
    ...given,
  });
}
