/**
 * The writers of a watch simulation: they use every call that changes values, and record the responses for each key.
 * The checker identifies a write by its value, so no value is written to a key twice, and none contains a comma, which
 * `merge` uses as its separator. A write is recorded before it is sent, and its outcome stays unknown until a response
 * proves otherwise.
 */
import { RheaError, sleep, type Scheduler } from "@rhea/common";
import { createClient, type RheaClient } from "@rhea/client";
import { createProcessTime } from "@rhea/testkit";
import { randomKey } from "../world/clients.js";
import type { SimContext } from "../world/context.js";
import { processEnvironment } from "../world/process-environment.js";
import type { Write } from "./checker.js";

const WRITERS = 4;

/** A procedure. Only what it leaves counts as a change, and nothing does if it throws. */
export const REPLACE = `
  export const name = "replace";
  export const version = 1;
  export function run([kept, removed], value) {
    const found = kept.get() ?? "";
    for (const key of [kept, removed]) key.put("passing");
    if (found.includes(",")) throw new Error("it is a list");
    kept.put(value);
    removed.delete();
    return found;
  }`;

interface Change extends Pick<Write, "kind" | "value" | "found" | "atomicGroup" | "isUpdate"> {
  readonly key: string;
}

/** Sends a call whose records are `writes`. Resolves to false if it changed nothing, as after a failed comparison. */
type Call = (writes: readonly Write[]) => Promise<unknown>;

const removal = (key: string): Change => ({ key, kind: "delete", value: "" });

/**
 * The name of one of many keys that lie together. Watchers recognize them by "/c". All sort below `base` + "0", where
 * their range delete ends.
 */
export const bulkKey = (base: string, n: number): string => `${base}/c${String(n).padStart(4, "0")}`;

export class Writers {
  readonly writesByKey = new Map<string, Write[]>();
  operations = 0;
  completed = 0;
  /** Loops and bulk writes that have not ended. */
  running = 0;
  readonly #sim: SimContext;
  readonly #scheduler: Scheduler;
  readonly #clients: readonly RheaClient[];
  readonly #padding: string;
  /**
   * All range deletes so far. A delayed one can remove a key that is first written later, so a new key's history begins
   * with those that cover it.
   */
  readonly #ranges: { start: string; end: string; write: Write }[] = [];
  #values = 0;
  #isStopping = false;

  /** `padBytes`: added to each value but those of a bulk write. */
  constructor(sim: SimContext, pd: readonly string[], padBytes: number) {
    const { queue, random } = sim;
    this.#sim = sim;
    this.#padding = ".".repeat(padBytes);
    this.#scheduler = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 }).scheduler;
    this.#clients = Array.from({ length: WRITERS }, (_, i) => {
      const env = processEnvironment(sim, `c${i}`);
      return createClient({ pd, timeoutMs: random.pick([600, 3_000]), attemptTimeoutMs: random.pick([70, 300]) }, env);
    });
  }

  start(): void {
    for (const client of this.#clients) this.#run(this.#keepWriting(client));
  }

  stop(): void {
    this.#isStopping = true;
  }

  /** Writes `count` keys and deletes them as one range; `onDelete` is called when that call begins. */
  bulkWriteAndDelete(base: string, count: number, onDelete: () => void): void {
    const client = this.#sim.random.pick(this.#clients);
    const value = `v${this.#values++}`;
    const entries = Array.from({ length: count }, (_, n) => ({ key: bulkKey(base, n), kind: "put" as const, value }));
    const task = async (): Promise<void> => {
      await this.#call(entries, undefined, () => client.putAll(entries));
      await sleep(this.#scheduler, this.#sim.random.int(600));
      onDelete();
      await this.#deleteRange(client, base, `${base}0`);
      this.#sim.count("crowd");
    };
    this.#run(task());
  }

  /** All keys with their values. */
  async scan(): Promise<Map<string, string>> {
    const entries = await this.#sim.random.pick(this.#clients).scan();
    return new Map(entries.map(({ key, value }) => [String(key), String(value)]));
  }

  async close(): Promise<void> {
    for (const client of this.#clients) await client.close();
  }

  #run(task: Promise<void>): void {
    this.running++;
    task.then(() => this.running--, this.#sim.onViolation);
  }

  async #keepWriting(client: RheaClient): Promise<void> {
    const { random } = this.#sim;
    while (!this.#isStopping) {
      // Calls at the same time share a raft entry.
      const calls = Array.from({ length: random.pick([1, 1, 4]) }, () => randomKey(random));
      await Promise.all(
        calls.map((key) => (random.chance(0.7) ? this.#writeOne(client, key) : this.#writeMany(client, key))),
      );
      await sleep(this.#scheduler, random.int(120));
    }
  }

  #put(key: string): Change {
    return { key, kind: "put", value: `v${this.#values++}${this.#padding}` };
  }

  #drawTtl(): number | undefined {
    const { random } = this.#sim;
    return random.chance(0.25) ? random.between(1, 1_000) : undefined;
  }

  async #writeOne(client: RheaClient, key: string): Promise<void> {
    const [put, ttlMs] = [this.#put(key), this.#drawTtl()];
    const { value } = put;
    const call = (change: Change, run: Call) => this.#call([change], ttlMs, run);
    const compare = async (isDelete: boolean): Promise<void> => {
      const found = await this.#read(client, key);
      if (isDelete) await call(removal(key), () => client.compareAndPutAll([{ key, expect: found, delete: true }]));
      else
        await call({ ...put, found: found ?? null, isUpdate: true }, () =>
          client.compareAndPut(key, found, value, { ttlMs }),
        );
    };
    const getAndPut: Call = async (writes) => {
      const found = await client.getAndPut(key, value, { ttlMs });
      for (const write of writes) write.found = found?.toString() ?? null;
    };
    await this.#sim.random.pick([
      () => call(put, () => client.put(key, value, { ttlMs })),
      () => call({ ...put, isUpdate: true }, getAndPut),
      () => call({ ...put, found: null }, async () => (await client.putIfAbsent(key, value, { ttlMs })) === undefined),
      () => call({ ...put, kind: "merge" }, () => client.merge(key, value, { ttlMs })),
      () => call(removal(key), () => client.delete(key)),
      () => compare(false),
      () => compare(true),
    ])();
  }

  async #writeMany(client: RheaClient, key: string): Promise<void> {
    const { random } = this.#sim;
    const keys = [...new Set([key, `${key}/a`, randomKey(random), `${randomKey(random)}/a`])];
    const [puts, ttlMs] = [keys.map((one) => this.#put(one)), this.#drawTtl()];
    const compareAll = async (): Promise<void> => {
      const [changes, atomicGroup]: [Change[], object] = [[], {}];
      for (const one of [key, `${key}/a`]) {
        const found = (await this.#read(client, one)) ?? null;
        changes.push({ ...(random.chance(0.3) ? removal(one) : this.#put(one)), found, atomicGroup, isUpdate: true });
      }
      const entries = changes.map((one) => ({
        key: one.key,
        expect: one.found ?? undefined,
        ...(one.value ? { update: one.value } : { delete: true as const }),
      }));
      await this.#call(changes, ttlMs, () => client.compareAndPutAll(entries, { ttlMs }));
    };
    const [start = "", end = ""] = [key, `${random.chance(0.3) ? randomKey(random) : key}/b`].sort();
    await random.pick([
      () => this.#call(puts, ttlMs, () => client.putAll(puts, { ttlMs })),
      () => this.#call(keys.map(removal), undefined, () => client.deleteAll(keys)),
      () => this.#deleteRange(client, start, end),
      compareAll,
      () => this.#execute(client, key),
    ])();
  }

  #execute(client: RheaClient, key: string): Promise<void> {
    const [put, gone] = [{ ...this.#put(key), isUpdate: true }, removal(`${key}/a`)];
    return this.#call([put, gone], undefined, async ([write]) => {
      try {
        const found = await client.execute({ name: "replace", version: 1, keys: [key, gone.key], args: put.value });
        if (write !== undefined) write.found = found === "" ? null : found;
        this.#sim.count("executed");
        return true;
      } catch (thrown) {
        if (RheaError.from(thrown).code === "PROCEDURE_FAILED") return false;
        throw thrown;
      }
    });
  }

  /** Reads the expected value for a comparison. A failed read counts as absent, which at worst fails the comparison. */
  async #read(client: RheaClient, key: string): Promise<string | undefined> {
    try {
      return (await client.get(key))?.toString();
    } catch (thrown) {
      if (thrown instanceof RheaError) return undefined;
      throw thrown;
    }
  }

  #deleteRange(client: RheaClient, start: string, end: string): Promise<void> {
    const write = this.#begin(removal(start), undefined);
    this.#ranges.push({ start, end, write });
    for (const [key, writes] of this.writesByKey) if (start <= key && key < end) writes.push(write);
    return this.#settle([write], () => client.deleteRange(start, end));
  }

  #call(changes: readonly Change[], ttlMs: number | undefined, call: Call): Promise<void> {
    const writes = changes.map((change) => {
      const { key } = change;
      const write = this.#begin(change, ttlMs);
      const ofKey =
        this.writesByKey.get(key) ??
        this.#ranges.filter(({ start, end }) => start <= key && key < end).map((range) => range.write);
      this.writesByKey.set(key, [...ofKey, write]);
      return write;
    });
    return this.#settle(writes, call);
  }

  #begin({ kind, value, found, atomicGroup, isUpdate }: Change, ttlMs: number | undefined): Write {
    const [beganMs, hasTtl] = [this.#sim.queue.nowMs, ttlMs !== undefined];
    return { kind, value, found, atomicGroup, isUpdate, hasTtl, beganMs, endedMs: Infinity, outcome: "unknown" };
  }

  async #settle(writes: readonly Write[], call: Call): Promise<void> {
    const { queue, count } = this.#sim;
    this.operations++;
    try {
      const isApplied = (await call(writes)) !== false;
      this.completed++;
      for (const write of writes)
        Object.assign(write, isApplied ? { outcome: "applied", endedMs: queue.nowMs } : { outcome: "refused" });
    } catch (thrown) {
      if (!(thrown instanceof RheaError)) throw thrown;
      if (thrown.details.maybeApplied === false) for (const write of writes) write.outcome = "refused";
      else count("unknownOutcome");
    }
  }
}
