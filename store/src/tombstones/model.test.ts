/** Random writes, range deletions, pins and crashes beside the purge, checked against a map. */
import assert from "node:assert/strict";
import { isInRange } from "@rhea/common";
import { createRandom, type SimRandom } from "@rhea/testkit";
import { encodeEnvelope, revisionOf } from "../format/value-envelope.js";
import { inSlices, type KvRange, type KvView } from "../kv/engine.js";
import { createFakeKv, openOverlay, type FakeKv } from "../testing/fake-kv.js";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { FilteredKv } from "./filtered-kv.js";
import { RangeTombstones } from "./range-tombstones.js";

const KEYS = Array.from({ length: 200 }, (_, i) => `d${100 + i}`);
const ALL = { start: "d", end: "e" };
/** Holds the number of the last operation, as an apply state does. */
const APPLIED = "La";

/** The revision of each key. */
type State = ReadonlyMap<string, number>;

/** Opens the parts on an engine whose batches and scans take random time. */
async function start(disk: FakeKv, random: SimRandom) {
  const env = createVirtualEnv();
  const delay = () => new Promise<void>((resolve) => env.time.plan(random.int(4), resolve));
  const slow: FakeKv = {
    ...disk,
    write: (batch) => delay().then(() => disk.write(batch)),
    iterate: (range) => {
      const iterator = disk.iterate(range);
      return { ...iterator, next: (max) => delay().then(() => iterator.next(max)) };
    },
  };
  const kv = await env.time.finish(FilteredKv.open(slow));
  const overlay = await env.time.finish(openOverlay(kv));
  const tombstones = new RangeTombstones({ env, kv, overlay, regionsIn: () => [], space: () => "enough" });
  return { disk, time: env.time, overlay, tombstones };
}

async function check(view: KvView, state: State, range: KvRange): Promise<void> {
  const keys = KEYS.filter((key) => isInRange(key, range.start, range.end));
  for (const key of keys) {
    const row = view.get(key);
    assert.equal(row && revisionOf(row), state.get(key), key);
  }
  const found: [string, number][] = [];
  for await (const rows of inSlices(view.iterate(range), 7))
    for (const { key, value } of rows) found.push([key, revisionOf(value)]);
  const expected = keys.filter((key) => state.has(key)).map((key) => [key, state.get(key)]);
  assert.deepEqual(found, range.reverse === true ? expected.reverse() : expected);
}

async function run(random: SimRandom): Promise<void> {
  let store = await start(createFakeKv(), random);
  const states: State[] = [new Map()];
  const pins: [KvView, State][] = [];
  for (let step = 0; step < 300; step++) {
    const { disk, time, overlay, tombstones } = store;
    const [dice, revision, state] = [random.int(100), states.length, new Map(states.at(-1))];
    const [first = "", end = ""] = [random.pick(KEYS), random.pick(KEYS)].sort();
    const range = { start: first, end, reverse: random.chance(0.5) };
    if (dice < 3) {
      store = await start(disk.clone(), random);
      states.length = Number(disk.get(APPLIED)?.toString() ?? 0) + 1;
      continue;
    }
    if (dice < 60) {
      for (const key of Array.from({ length: random.pick([1, 3, 40]) }, () => random.pick(KEYS))) {
        overlay.put(key, encodeEnvelope(key, Buffer.alloc(1), revision));
        state.set(key, revision);
      }
    } else if (dice < 78) {
      await time.finish(overlay.flush());
      tombstones.add(range, revision - 1);
      for (const key of KEYS) if (isInRange(key, first, end)) state.delete(key);
    } else if (dice < 86) tombstones.tick();
    else if (dice < 88) await time.finish(tombstones.evacuate({ start: first.slice(1), end: end.slice(1) }));
    else if (dice < 95) pins.push([overlay.pin(), state]);
    else await time.finish(check(overlay, state, range));
    states.push(state);
    overlay.put(APPLIED, Buffer.from(String(revision)));
    if (random.chance(0.5)) overlay.scheduleFlush();
    await time.advance(random.int(3));
  }
  store.tombstones.tick();
  await store.time.until("all is purged", () => store.tombstones.count === 0);
  await store.time.finish(store.overlay.flush());
  await check(store.disk, states.at(-1) ?? assert.fail(), ALL);
  assert.deepEqual((await FilteredKv.open(store.disk)).tombstones.all, []);
  for (const [pin, state] of pins) await check(pin, state, { ...ALL, reverse: random.chance(0.5) });
}

describe("range tombstones under random operations and crashes", function () {
  this.timeout(30_000);

  for (let seed = 1; seed <= 10; seed++)
    it(`show what a map shows, and leave only live rows, with seed ${seed} @slow`, () => run(createRandom(seed)));
});
