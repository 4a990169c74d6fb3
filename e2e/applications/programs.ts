/**
 * Small applications on the public API. They know nothing of regions, handle no error, and assert their own invariants.
 */
import assert from "node:assert/strict";
import type { Entry, RheaClient } from "@rhea/client";
import { until } from "../harness/process.js";

/** One step of a worker. `round` counts from 1. */
export type Step = (round: number) => Promise<unknown>;

export interface Scene {
  readonly kv: RheaClient;
  /** Returns a whole number in [0, bound). */
  readonly choose: (bound: number) => number;
  /** Repeats the steps concurrently, each at least several times, until the test has seen enough. */
  readonly repeat: (...steps: Step[]) => Promise<void>;
}

export interface Program {
  /** How often its regions may be split and merged again. By default there is no limit. */
  readonly maxReshapes?: number;
  readonly title: string;
  /** Keys that separate what its transactions change together. */
  readonly boundaries: readonly string[];
  readonly run: (scene: Scene) => Promise<void>;
}

const valuesOf = (entries: readonly Entry[]): string[] => entries.map(({ value }) => String(value));

async function bank({ kv, choose, repeat }: Scene): Promise<void> {
  const accounts = Array.from({ length: 6 }, (_, i) => `bank/${i}`);
  const ledger = accounts.map(() => 100);
  await kv.putAll(accounts.map((key) => ({ key, value: "100" })));
  const transfer = async () => {
    const from = choose(accounts.length);
    const to = (from + 1 + choose(accounts.length - 1)) % accounts.length;
    const amount = await kv.transaction(async (tx) => {
      const [source, target] = await tx.multiGet([`bank/${from}`, `bank/${to}`]);
      const half = Math.ceil(Number(source) / 2);
      tx.put(`bank/${from}`, String(Number(source) - half));
      tx.put(`bank/${to}`, String(Number(target) + half));
      return half;
    });
    ledger[from] = (ledger[from] ?? 0) - amount;
    ledger[to] = (ledger[to] ?? 0) + amount;
  };
  const audit = (balances: readonly (Buffer | string | undefined)[]) =>
    assert.equal(
      balances.map(Number).reduce((sum, balance) => sum + balance),
      600,
      `balances ${balances.join()}`,
    );
  await repeat(
    transfer,
    transfer,
    transfer,
    async () => audit(await kv.multiGet(accounts)),
    async () => audit(valuesOf(await kv.scan({ prefix: "bank/" }))),
    async () => audit((await accounts.reduce((txn, key) => txn.get(key), kv.atomic()).commit()).values),
  );
  assert.deepEqual((await kv.multiGet(accounts)).map(Number), ledger);
}

async function catalog({ kv, choose, repeat }: Scene): Promise<void> {
  const colors = ["blue", "green", "red", undefined];
  const paintOrRemove = async () => {
    const [id, color] = [String(choose(4)), colors[choose(colors.length)]];
    const key = `catalog/item/${id}`;
    for (;;) {
      const old = await kv.getEntry(key);
      let txn = kv.atomic().check(key, { version: old?.version ?? null });
      if (old !== undefined) txn = txn.delete(`catalog/color/${String(old.value)}/${id}`);
      txn = color === undefined ? txn.delete(key) : txn.put(key, color).put(`catalog/color/${color}/${id}`, id);
      if ((await txn.commit()).ok) return;
    }
  };
  const compareIndex = (entries: readonly Entry[]) => {
    const under = (prefix: string) => entries.filter(({ key }) => String(key).startsWith(prefix));
    const expected = under("catalog/item/").map(({ key, value }) =>
      String(key).replace("item", `color/${String(value)}`),
    );
    assert.deepEqual(
      under("catalog/color/")
        .map(({ key }) => String(key))
        .sort(),
      expected.sort(),
    );
  };
  const lookUp = async () => {
    const snapshot = await kv.snapshot({ prefix: "catalog/" });
    try {
      for await (const { key, value } of snapshot.iterator({ prefix: "catalog/color/", bufSize: 2 }))
        assert.equal(String(await snapshot.get(`catalog/item/${String(value)}`)), String(key).split("/")[2]);
    } finally {
      await snapshot.close();
    }
  };
  await repeat(
    paintOrRemove,
    paintOrRemove,
    lookUp,
    async () => compareIndex(await kv.scan({ prefix: "catalog/" })),
    async () => compareIndex(await kv.reverseScan({ prefix: "catalog/", limit: 10 })),
  );
}

async function queue({ kv, repeat }: Scene): Promise<void> {
  const keyOf = (index: number) => `queue/job/${String(index).padStart(6, "0")}`;
  const [sent, received] = [[] as string[], [] as string[]];
  const producer =
    (name: string): Step =>
    async (round) => {
      const index = await kv.transaction(async (tx) => {
        const tail = Number((await tx.get("queue/tail")) ?? 0);
        tx.put(keyOf(tail), `${name}${round}`);
        tx.put("queue/tail", String(tail + 1));
        return tail;
      });
      assert.equal(sent[index], undefined, `two jobs have number ${index}`);
      sent[index] = `${name}${round}`;
    };
  const consume = async (): Promise<boolean> => {
    const [job] = await kv.scan({ prefix: "queue/job/", limit: 1, versions: true });
    if (job === undefined) return false;
    const index = Number(String(job.key).split("/")[2]);
    const claim = kv
      .atomic()
      .check(job.key, { version: job.version ?? null })
      .delete(job.key);
    const { ok, values } = await claim
      .get("queue/head")
      .put("queue/head", String(index + 1))
      .commit();
    if (!ok) return true;
    assert.equal(Number(values[0] ?? 0), index, "a job was taken twice or out of order");
    received[index] = String(job.value);
    return true;
  };
  const monitor = async () => {
    const rows = new Map((await kv.scan({ prefix: "queue/" })).map(({ key, value }) => [String(key), value]));
    const [head, tail] = [Number(rows.get("queue/head") ?? 0), Number(rows.get("queue/tail") ?? 0)];
    const waiting = [...rows.keys()].filter((key) => key.startsWith("queue/job/"));
    assert.deepEqual(
      waiting,
      Array.from({ length: tail - head }, (_, i) => keyOf(head + i)),
    );
  };
  await repeat(producer("a"), producer("b"), consume, consume, monitor);
  while (await consume());
  assert.deepEqual(received, sent);
}

async function settings({ kv, repeat }: Scene): Promise<void> {
  const prefix = "settings/";
  const keys = ["a", "b", "c", "d"].map((name) => prefix + name);
  let [published, shown] = [0, 0];
  const publish = async (generation: number) => {
    await keys.reduce((txn, key) => txn.put(key, String(generation)), kv.atomic()).commit();
    published = generation;
  };
  const generationOf = (entries: readonly Entry[], atLeast: number): number => {
    const values = valuesOf(entries);
    assert.deepEqual(
      values,
      keys.map(() => values[0]),
    );
    assert(Number(values[0]) >= atLeast, `generation ${values.join()} is older than ${atLeast}`);
    return Number(values[0]);
  };
  const openAnother = async () => {
    const acknowledged = published;
    const another = await kv.cache({ prefix });
    generationOf(another.entries(), acknowledged);
    another.close();
  };
  await publish(0);
  // A failed assertion in onChange fails the cache, whose next read throws.
  const sample = (): number => (shown = generationOf(cache.entries(), shown));
  const cache = await kv.cache({ prefix, onChange: () => void sample() });
  const snapshot = await kv.snapshot({ prefix, forWatch: true });
  await repeat(publish, openAnother);
  await until("the cache has the last generation", () => Promise.resolve(sample() === published));
  cache.close();

  assert.equal(generationOf(await snapshot.scan(), 0), 0);
  let events = 0;
  for await (const { value } of await kv.watch({ prefix, from: snapshot.position, atomic: true })) {
    assert.equal(Number(value), Math.ceil(++events / keys.length));
    if (events === published * keys.length) break;
  }
  await snapshot.close();
}

export const APPLICATIONS: readonly Program[] = [
  { title: "a bank keeps its total and books each transfer once", boundaries: ["bank/2", "bank/4"], run: bank },
  { title: "a catalog always agrees with its index", boundaries: ["catalog/color/h", "catalog/item/"], run: catalog },
  { title: "a queue delivers each job once, in order", boundaries: ["queue/job/000005", "queue/tail"], run: queue },
  {
    title: "a cache shows whole generations, in order",
    boundaries: ["settings/b", "settings/d"],
    // It replays from its first position, and a region keeps the history of only so many merges.
    maxReshapes: 8,
    run: settings,
  },
];
