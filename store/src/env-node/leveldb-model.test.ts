/**
 * Random operations on the real engine, with buffers and tables so small that it compacts all the time, checked against
 * a map. `RHEA_ENGINE_STEPS` sets the length of the longer run.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { isInRange, type KeyRange } from "@rhea/common";
import { createRandom, folderPerTest, type SimRandom } from "@rhea/testkit";
import type { KvEngine, KvIterator, KvRange, KvSnapshot, KvView } from "../kv/engine.js";
import { openLevelKv } from "./leveldb-engine.js";
import { Database } from "./leveldb/database.js";
import { checkKeys, parseTables } from "./leveldb/misplaced-rows.js";
import { pinTables } from "./leveldb/repair-source.js";
import { SPILL_DIRECTORY } from "./leveldb/spill.js";

type State = ReadonlyMap<string, Buffer>;

const KEYS = Array.from({ length: 400 }, (_, at) => `k${String(at).padStart(3, "0")}`);
const ALL = { start: "", end: "" };

/** A scan that is read a few rows at a time, between other operations. */
interface Scan {
  readonly iterator: KvIterator;
  readonly expected: [key: string, value: Buffer][];
  readonly owner?: Pin | undefined;
}

interface Pin {
  readonly snapshot: KvSnapshot;
  readonly range: KeyRange;
  readonly state: State;
}

function assertValue(key: string, actual: Buffer | undefined, expected: Buffer | undefined): void {
  const name = (value: Buffer | undefined) => value && `version ${value.readUInt32LE()} of ${value.length} bytes`;
  if (actual && expected ? !actual.equals(expected) : actual !== expected)
    assert.fail(`${key} is ${name(actual)}, and should be ${name(expected)}`);
}

class Model {
  readonly seen = { deepCompactions: 0, spills: 0, pinsBesideWrites: 0 };
  readonly #random: SimRandom;
  readonly #directory: string;
  readonly #noise: Buffer;
  #engine!: KvEngine;
  #state: State = new Map();
  #version = 0;
  #pins: Pin[] = [];
  #scans: Scan[] = [];
  #reclaims: Promise<void>[] = [];

  constructor(random: SimRandom, directory: string) {
    this.#random = random;
    this.#directory = directory;
    this.#noise = random.bytes(256 << 10);
  }

  async open(): Promise<void> {
    this.#engine = await openLevelKv({
      directory: this.#directory,
      writeBufferBytes: 512 << 10,
      tableBytes: 1 << 20,
      undoBytes: this.#random.pick([0, 1 << 20]),
      cacheBytes: this.#random.pick([0, 1 << 20]),
    });
    // As an export would, these stay open until the engine closes.
    const state = this.#state;
    const [snapshot, iterator] = [this.#engine.snapshot(), this.#engine.iterate(ALL)];
    this.#close = async () => {
      for (const key of KEYS) assertValue(key, snapshot.get(key), state.get(key));
      await this.#readScan({ iterator, expected: this.#rowsOf(state, ALL) }, Infinity);
      await this.#readScan(this.#startScan(snapshot, state, ALL), Infinity);
    };
  }

  #close = (): Promise<void> => Promise.resolve();

  /** Also looks into the tables, where a fault shows long before a get finds it. */
  async close(): Promise<void> {
    await Promise.all(this.#reclaims);
    await this.#close();
    for (const key of KEYS) assertValue(key, this.#engine.get(key), this.#state.get(key));
    const spills = join(this.#directory, SPILL_DIRECTORY);
    if (existsSync(spills)) this.seen.spills += readdirSync(spills).length;
    await this.#engine.close();
    if (existsSync(spills)) assert.deepEqual(readdirSync(spills), []);
    [this.#pins, this.#scans, this.#reclaims] = [[], [], []];
    const log = readFileSync(join(this.#directory, "LOG"), "latin1");
    this.seen.deepCompactions += log.match(/Compacted \d+@[1-9]/g)?.length ?? 0;
    const database = await Database.open(this.#directory, {});
    const scan = { fromKey: "", onBlock: () => undefined, onDamaged: (path: string) => assert.fail(path) };
    const misplaced = [...checkKeys(this.#directory, parseTables(pinTables(database).listing), scan)].filter(
      (one) => one.isMisplaced,
    );
    await database.close();
    assert.deepEqual(
      misplaced.map(({ newest }) => newest.key),
      [],
      "LevelDB has compacted beside a snapshot",
    );
  }

  async step(): Promise<void> {
    const dice = this.#random.int(100);
    if (dice < 55) await this.#write();
    else if (dice < 57) await this.#clearRange();
    else if (dice < 60) this.#reclaim();
    else if (dice < 70) this.#pin(this.#state);
    else if (dice < 79) await this.#unpin();
    else if (dice < 90) this.#scan();
    await this.#read();
  }

  #range(within = ALL, maxKeys = KEYS.length): KeyRange {
    const keys = KEYS.filter((key) => isInRange(key, within.start, within.end));
    const at = this.#random.int(keys.length);
    return { start: keys[at] ?? "", end: keys[at + 1 + this.#random.int(maxKeys)] ?? within.end };
  }

  /** Two batches are queued together, while pins are taken and read. */
  async #write(): Promise<void> {
    const states = [this.#state];
    const writes = [1, 2].map(() => {
      const [batch, state] = [this.#engine.batch(), new Map(states.at(-1))];
      for (let rows = this.#random.between(1, 6); rows > 0; rows--) {
        const key = this.#random.pick(this.#random.chance(0.3) ? KEYS.slice(100, 110) : KEYS);
        const bytes = this.#random.chance(0.5) ? this.#random.between(4, 600) : this.#random.between(4, 120_000);
        const value = Buffer.from(this.#noise.subarray(0, bytes));
        value.writeUInt32LE(++this.#version);
        if (this.#random.chance(0.15)) {
          batch.delete(key);
          state.delete(key);
        } else {
          batch.put(key, value);
          state.set(key, value);
        }
      }
      // The marker tells which batches a pin includes.
      batch.put("version", Buffer.of(states.length));
      states.push(state);
      return batch;
    });
    const reset = this.#engine.batch();
    reset.delete("version");
    let resolved = 0;
    const all = [...writes, reset].map((batch) => this.#engine.write(batch).then(() => resolved++));
    for (let round = 0; resolved < 2; round++) {
      if (round < 20 && this.#random.chance(0.03)) this.#pinBesideWrites(states, resolved);
      await this.#read(false);
      await new Promise(setImmediate);
    }
    await Promise.all(all);
    this.#state = states.at(-1) ?? this.#state;
  }

  #pinBesideWrites(states: readonly State[], resolved: number): void {
    const snapshot = this.#engine.snapshot();
    const included = snapshot.get("version")?.[0] ?? 0;
    assert.ok(included >= resolved, "a snapshot lacks a resolved write");
    this.#pins.push({ snapshot, range: { start: "", end: "l" }, state: states[included] ?? new Map() });
    this.seen.pinsBesideWrites++;
  }

  async #clearRange(): Promise<void> {
    const { start, end } = this.#range(ALL, 20);
    await this.#engine.clearRange(start, end);
    this.#state = new Map([...this.#state].filter(([key]) => !isInRange(key, start, end)));
  }

  /** It runs beside the following steps. */
  #reclaim(): void {
    const { start, end } = this.#range(ALL, 60);
    const { reclaimer = assert.fail() } = this.#engine;
    this.#reclaims.push(this.#random.int(2) === 0 ? this.#engine.reclaim(start, end) : reclaimer.step(true));
  }

  #pin(state: State): void {
    const range = this.#range();
    this.#pins.push({ snapshot: this.#engine.snapshot([this.#range(ALL, 10), range]), range, state });
  }

  async #unpin(): Promise<void> {
    for (const pin of this.#pins.splice(this.#random.int(this.#pins.length + 1), this.#pins.length > 8 ? 4 : 1)) {
      for (const { iterator, owner } of this.#scans) if (owner === pin) await iterator.close();
      this.#scans = this.#scans.filter(({ owner }) => owner !== pin);
      await pin.snapshot.close();
    }
  }

  #rowsOf(state: State, { start, end, reverse = false }: KvRange): Scan["expected"] {
    const rows = [...state].filter(([key]) => isInRange(key, start, end)).sort(([a], [b]) => (a < b ? -1 : 1));
    return reverse ? rows.reverse() : rows;
  }

  #startScan(view: KvView, state: State, keys: KeyRange, owner?: Pin): Scan {
    const range = { ...keys, reverse: this.#random.chance(0.4) };
    return { iterator: view.iterate(range), expected: this.#rowsOf(state, range), owner };
  }

  #scan(): void {
    this.#scans.push(this.#startScan(this.#engine, this.#state, this.#range(ALL, 40)));
  }

  /** Returns whether the scan has ended. */
  async #readScan({ iterator, expected }: Scan, slices: number): Promise<boolean> {
    for (let slice = 0; slice < slices; slice++) {
      const max = this.#random.pick([1, 3, 100]);
      const rows = await iterator.next(max);
      assert.ok(rows.length <= max);
      for (const { key, value } of rows) {
        const [expectedKey, expectedValue] = expected.shift() ?? [];
        assert.equal(key, expectedKey);
        assertValue(key, value, expectedValue);
      }
      if (rows.length > 0) continue;
      assert.equal(expected[0]?.[0], undefined, "a scan has ended early");
      await iterator.close();
      return true;
    }
    return false;
  }

  async #read(isSettled = true): Promise<void> {
    const key = this.#random.pick(KEYS);
    const { start: hot } = this.#range({ start: "k100", end: "k110" });
    if (this.#random.chance(0.3)) void this.#engine.prefetch?.([hot, this.#random.pick(KEYS)], "normal");
    if (isSettled && this.#random.chance(0.1)) {
      const loaded = await this.#engine.load?.([hot, key, "", hot]);
      for (const [at, each] of [hot, key, "", hot].entries()) assertValue(each, loaded?.[at], this.#state.get(each));
    }
    if (isSettled) assertValue(hot, this.#engine.get(hot), this.#state.get(hot));
    if (isSettled) assertValue(key, this.#engine.get(key), this.#state.get(key));
    const pin = this.#pins[this.#random.int(this.#pins.length + 1)];
    if (pin !== undefined) {
      const { start } = this.#range(pin.range);
      assertValue(start, pin.snapshot.get(start), pin.state.get(start));
      if (this.#scans.length < 6 && this.#random.chance(0.2))
        this.#scans.push(this.#startScan(pin.snapshot, pin.state, this.#range(pin.range, 40), pin));
    }
    const scan = this.#scans[this.#random.int(this.#scans.length + 1)];
    if (scan && (await this.#readScan(scan, 1))) this.#scans = this.#scans.filter((one) => one !== scan);
  }
}

describe("the leveldb engine against a map", function () {
  this.timeout(3_600_000);
  const inFolder = folderPerTest();

  async function run(steps: number, stepsPerOpen: number): Promise<void> {
    const model = new Model(createRandom(Number(process.env["RHEA_TEST_SEED"]) + steps), inFolder());
    const isCovered = () => Object.values(model.seen).every((count) => count > 0);
    for (let done = 0; done < steps || (!isCovered() && done < 10 * steps); done += stepsPerOpen) {
      await model.open();
      for (let step = 0; step < stepsPerOpen; step++) await model.step();
      await model.close();
    }
    assert.ok(isCovered(), `something never happened: ${JSON.stringify(model.seen)}`);
  }

  it("agrees through compactions into deeper levels", () => run(240, 120));
  it("agrees over a longer life @long", () => run(Number(process.env["RHEA_ENGINE_STEPS"] ?? 1_200), 300));
});
