/**
 * `check.ts PROGRAM REPORT OBJECTS ENDPOINTS`: starts two kube-apiservers on the same etcd endpoints, and compares
 * acknowledged writes with the lists and watches of both. ../apiserver.ts follows the run by the names of the checks.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import {
  CONFIG_MAPS,
  assertDelivered,
  assertSameItems,
  configMap,
  get,
  list,
  watch,
  type ConfigMap,
  type ConfigMapList,
  type WatchEvent,
} from "./config-maps.js";
import { Apiserver, writeCredentials } from "./server.js";

const CLIENTS = 32;
const TIMEOUT_MS = 300_000;

const [program = "", report = "", objects = "", endpoints = ""] = process.argv.slice(2);
const names = Array.from({ length: Number(objects) }, (_, i) => `c-${i}`);
/** Acknowledged writes, which the watches must deliver. */
const writes: WatchEvent[] = [];
let passed = 0;
let failed = 0;

function finish(): never {
  if (failed > 0) console.log(`details: ${report}`);
  console.log(`${passed} passed, ${failed} failed`);
  process.exit(failed > 0 ? 1 : 0);
}

function fail(name: string, error: unknown): void {
  console.log(`FAILED   ${name}: ${String(error).slice(0, 500)}`);
  failed++;
}

function abort(reason: unknown): never {
  fail("the run completes", reason);
  finish();
}

/** Returns whether the check passed. */
async function check(name: string, run: () => Promise<unknown>): Promise<boolean> {
  const startMs = performance.now();
  try {
    await run();
  } catch (error) {
    fail(name, error);
    return false;
  }
  console.log(`ok       ${name} (${((performance.now() - startMs) / 1000).toFixed(1)} s)`);
  passed++;
  return true;
}

/** Shares the work among the clients. Rejects with the first error once all have stopped. */
async function concurrently(items: readonly string[], work: (name: string) => Promise<void>): Promise<void> {
  const queue = [...items];
  const errors: unknown[] = [];
  const client = async () => {
    for (let name; errors.length === 0 && (name = queue.shift());)
      await work(name).catch((error: unknown) => errors.push(error));
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
  if (errors.length > 0) throw errors[0];
}

async function create(server: Apiserver, name: string, value: string): Promise<void> {
  const { metadata } = (await server.expect(201, "POST", CONFIG_MAPS, configMap(name, value))) as ConfigMap;
  writes.push({ type: "ADDED", object: configMap(name, value, metadata.resourceVersion) });
}

async function update(server: Apiserver, name: string, value: string, version?: string): Promise<void> {
  const body = configMap(name, value, version);
  const { metadata } = (await server.expect(200, "PUT", `${CONFIG_MAPS}/${name}`, body)) as ConfigMap;
  writes.push({ type: "MODIFIED", object: configMap(name, value, metadata.resourceVersion) });
}

async function remove(server: Apiserver, name: string): Promise<void> {
  await server.expect(200, "DELETE", `${CONFIG_MAPS}/${name}`);
  writes.push({ type: "DELETED", object: configMap(name, "") });
}

async function increment(server: Apiserver, times: number): Promise<void> {
  for (let done = 0; done < times;) {
    const { metadata, data } = await get(server, "counter");
    const next = configMap("counter", String(Number(data.value) + 1), metadata.resourceVersion);
    const { status } = await server.send("PUT", `${CONFIG_MAPS}/counter`, next);
    if (status === 200) done++;
    else assert.equal(status, 409);
  }
}

for (const event of ["SIGINT", "SIGTERM", "uncaughtException"]) process.on(event, abort);
setTimeout(abort, TIMEOUT_MS, `not within ${TIMEOUT_MS / 1000} s`).unref();
writeCredentials(report);

const a = new Apiserver();
if (!(await check("a kube-apiserver becomes ready", () => a.start(program, report, "a", endpoints.split(",")))))
  finish();
const { version: firstVersion } = await list(a);
const eventsOfA = watch(a, firstVersion);
const created = names.map((name) => `${name}=0`);
await check(`create ${names.length} objects`, () => concurrently(names, (name) => create(a, name, "0")));
await check("refuse to create one again", () => a.expect(409, "POST", CONFIG_MAPS, configMap("c-0", "0")));
await check("list in pages", async () => assertSameItems((await list(a)).items, created));
await check("list at an earlier version", async () => {
  const { version } = await list(a);
  await update(a, "c-0", "later");
  assertSameItems((await list(a, `&resourceVersion=${version}&resourceVersionMatch=Exact`)).items, created);
});

const b = new Apiserver();
if (!(await check("a second kube-apiserver becomes ready", () => b.start(program, report, "b", endpoints.split(",")))))
  finish();
const eventsOfB = watch(b, (await list(b)).version);
const writesBeforeB = writes.length;
await check("update each, guarded by its version", () =>
  concurrently(names, async (name) => update(a, name, "1", (await get(b, name)).metadata.resourceVersion)),
);
await check("refuse an update of an old version", () =>
  a.expect(409, "PUT", `${CONFIG_MAPS}/c-1`, configMap("c-1", "2", firstVersion)),
);
await check("the second lists what the first wrote, at once", async () => {
  for (let i = 0; i < 20; i++) {
    await update(a, "c-2", String(i));
    // Without a limit, the list is served from the watch cache.
    const { items } = (await b.expect(200, "GET", `${CONFIG_MAPS}?fieldSelector=metadata.name%3Dc-2`)) as ConfigMapList;
    assert.equal(items[0]?.data.value, String(i));
  }
});
await check("count to 160 with 16 clients and retries", async () => {
  await a.expect(201, "POST", CONFIG_MAPS, configMap("counter", "0"));
  await Promise.all(Array.from({ length: 16 }, (_, i) => increment(i % 2 === 1 ? a : b, 10)));
  assert.equal((await get(a, "counter")).data.value, "160");
});
await check("store an event, which has a lease", () => {
  const event = { metadata: { name: "e" }, involvedObject: { namespace: "default" }, reason: "Judged", type: "Normal" };
  return a.expect(201, "POST", "/api/v1/namespaces/default/events", event);
});
const deleted = names.filter((_, i) => i % 2 === 1);
const remaining = names.filter((_, i) => i % 2 === 0).map((name) => `${name}=${name === "c-2" ? 19 : 1}`);
await check("delete half of them", () => concurrently(deleted, (name) => remove(b, name)));
await check("list the other half", async () => assertSameItems((await list(a)).items, remaining));
await check("the first watch delivers each write once, in order", () => assertDelivered(eventsOfA, writes));
await check("so does the second watch", () => assertDelivered(eventsOfB, writes.slice(writesBeforeB)));
await check("a compacted version is refused within 30 s", async () => {
  const path = `${CONFIG_MAPS}?resourceVersion=${firstVersion}&resourceVersionMatch=Exact`;
  let status = 200;
  for (let i = 0; i < 60 && status === 200; i++) {
    await sleep(500);
    ({ status } = await a.send("GET", path));
  }
  assert.equal(status, 410);
});
finish();
