import assert from "node:assert/strict";
import type { WatchEvent } from "@rhea/client";
import type { AuditEvent } from "@rhea/common";
import { CommandKind, ReadKind } from "@rhea/proto";
import { createRandom, rejection } from "@rhea/testkit";
import * as fc from "fast-check";
import { makeSimulation, makeWarmSimulation } from "./testing/simulation.js";

const LETTERS = Array.from("bdfhjlnprtvx");
const FAULTS = ["none", "stale routes", "lost requests", "kill", "kill and split"] as const;

/** Bursts of concurrent calls, each with a fault. Returns all that users and auditors can see of them. */
async function observe(seed: number, allowsPacks: boolean, isAudited: boolean) {
  const audited: AuditEvent[] = [];
  const audit = isAudited
    ? { includesReads: true, record: (event: AuditEvent) => void audited.push(event) }
    : undefined;
  const { client, makeClient, proxy, stores, time } = await makeSimulation([], { timeoutMs: 60_000 }, 3, { audit });
  proxy.allowsPacks = allowsPacks;
  const random = createRandom(seed);
  const splitKeys = new Set(LETTERS);
  const split = async (): Promise<void> => {
    const key = random.pick([...splitKeys]);
    splitKeys.delete(key);
    const parent = stores.routes().findLast(({ region }) => String(region?.startKey) < key)?.region?.regionId ?? 0;
    await stores.split(parent, key, 100 + splitKeys.size, random.between(1, 3));
  };
  const [watcher, events] = [makeClient(), [] as WatchEvent[]];
  const watch = await time.finish(watcher.watch({ prefix: "" }));
  void (async () => {
    for await (const event of watch) events.push(event);
  })();
  const [values, versions, versionOf] = [[] as unknown[], [] as string[][], new Map<string, string>()];
  for (const [round, fault] of [...FAULTS, ...FAULTS].entries()) {
    // Teaches the client its routes, and each store's stream the feature level.
    await time.finish(Promise.all(LETTERS.map((key) => client.putIfAbsent(key, "v"))));
    if (fault === "stale routes") await split();
    if (fault === "lost requests") proxy.intercept = () => "drop";
    if (fault.startsWith("kill")) proxy.intercept = ({ command }) => (command ? "apply-and-drop" : "serve");
    // A round reads the keys of the round before.
    const keyOf = (turn: number, n: number): string => `${random.pick(LETTERS)}/${turn % 2}/${n}`;
    const count = random.between(20, 300);
    const writes = Array.from({ length: count }, async (_, n) => {
      const { version } = await client.putEntry(keyOf(round, n), `${round}/${n}`);
      versionOf.set(`${round}/${n}`, version);
      return version;
    });
    const reads = Array.from({ length: count }, async (_, n) => (await client.get(keyOf(round + 1, n)))?.toString());
    await time.advance(100);
    if (fault.startsWith("kill") || fault === "lost requests") {
      proxy.kill(...stores.ids);
      proxy.intercept = () => "serve";
      await stores.elect(10, random.between(1, 3));
      if (fault === "kill and split") await split();
      await proxy.start(...stores.ids);
    }
    // Retries back off at random, so the calls of a round may exchange their versions.
    versions.push((await time.finish(Promise.all(writes))).sort());
    values.push(await time.finish(Promise.all(reads)));
  }
  await time.advance(5_000);
  await time.finish(watcher.close());
  const puts = events.filter(({ value }) => String(value) !== "v");
  assert.equal(puts.length, versionOf.size, "each put has one event");
  for (const { value, version } of puts) assert.equal(version, versionOf.get(String(value)));
  const lines = audited.filter(({ operation }) => operation.startsWith("put") || operation.startsWith("get"));
  const isPack = ({ command, operation }: (typeof proxy.seen)[number]): boolean =>
    command?.kind === CommandKind.CMD_PUT_EACH || operation.read?.kind === ReadKind.READ_GET_EACH;
  assert.equal(proxy.seen.some(isPack), allowsPacks);
  assert.equal(lines.length > versionOf.size, isAudited);
  return {
    values,
    versions,
    data: await stores.data(),
    events: puts.map(({ key, value }) => `${String(key)}=${String(value)}`).sort(),
    lines: lines.map(({ operation, keys, outcome }) => `${operation} ${String(keys)} ${outcome}`).sort(),
    revisions: lines.flatMap(({ revision }) => revision ?? []).sort(),
  };
}

describe("packed calls", () => {
  for (const isAudited of [false, true]) {
    it(`look the same as single ones through splits, kills and retries${isAudited ? ", also in the audit log" : ""} @slow`, async () => {
      const holds = async (seed: number) =>
        assert.deepEqual(await observe(seed, true, isAudited), await observe(seed, false, isAudited));
      await fc.assert(fc.property(fc.noShrink(fc.nat()), holds), { numRuns: 2 });
    }).timeout(120_000);
  }

  async function start() {
    const sim = await makeWarmSimulation(["m"]);
    sim.proxy.allowsPacks = true;
    await sim.time.finish(Promise.all([sim.client.put("a", "0"), sim.client.put("z", "0")]));
    sim.proxy.seen.length = 0;
    return sim;
  }

  it("keep their order among other writes", async () => {
    const { client, proxy, stores, time } = await start();
    await time.finish(
      Promise.all([
        client.put("a", "1"),
        client.put("b", "1"),
        client.delete("a"),
        client.delete("b"),
        client.put("b", "2"),
        client.put("c", "2"),
      ]),
    );
    assert.deepEqual(
      proxy.seen.map(({ command }) => command?.entries.length),
      [2, 0, 0, 2],
    );
    assert.deepEqual(await stores.data(), { b: "2", c: "2", z: "0" });
  });

  it("time out and are cancelled alone", async () => {
    const { client, proxy, time } = await start();
    proxy.responseDelayMs = 200;
    const abort = new AbortController();
    const hasty = rejection(client.put("a", "1", { timeoutMs: 50 }));
    const cancelled = rejection(client.put("b", "1", { signal: abort.signal }));
    const patient = client.put("c", "1");
    await time.advance(10);
    abort.abort();
    const [errors] = await time.finish(Promise.all([Promise.all([hasty, cancelled]), patient]));
    assert.deepEqual(
      errors.map(({ code, details }) => [code, details.maybeApplied]),
      [
        ["DEADLINE_EXCEEDED", true],
        ["CANCELLED", true],
      ],
    );
    assert.equal(proxy.seen.length, 1);
  });

  it("wait alone for a transaction that holds their key", async () => {
    const { client, stores, time } = await start();
    stores.delayResolves(2_000);
    const transaction = client.atomic().put("a", "1").put("z", "1").commit();
    await time.advance(50);
    const done: string[] = [];
    const calls = [client.put("a", "2"), client.put("b", "2"), client.get("a"), client.get("c")].map((call, at) =>
      call.then(() => done.push(`${at}`)),
    );
    await time.advance(50);
    assert.deepEqual(done.sort(), ["1", "3"]);
    await time.finish(Promise.all([transaction, ...calls]));
    assert.deepEqual(await stores.data(), { a: "2", b: "2", z: "1" });
  });
});
