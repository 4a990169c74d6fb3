/** One store with a policy on `t/`, which is split at `t/m`. */
import assert from "node:assert/strict";
import { createClient } from "@rhea/client";
import { ROW_KINDS, engineRange, policyCallsOf, type KeyPolicyInit } from "@rhea/proto";
import { compileProcedures } from "@rhea/store";
import { finishCall, splitAt } from "../../merges/merge-context.js";
import { createSimContext } from "../../world/context.js";
import { processEnvironment } from "../../world/process-environment.js";
import type { SimStore } from "../../world/sim-store.js";
import { startSmallCluster, type SmallCluster } from "../../world/small-cluster.js";

const RAFT = { tickMs: 200, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };
const SET = `export const name = "set", version = 1; export function run(keys, value) { for (const key of keys) key.put(value); }`;
/** More than stores' clocks are off. */
export const SKEW_MS = 8_000;

type Region = NonNullable<ReturnType<NonNullable<SimStore["engine"]>["internal"]>>;

export const contextOf = (cluster: SmallCluster): Region["context"] =>
  [...(cluster.stores()[0]?.engine?.internals() ?? [])][0]?.context ?? assert.fail("the store has no region");

/** The engine keys of all histories and versions. */
export async function rowsOf(cluster: SmallCluster): Promise<string[]> {
  const keys: string[] = [];
  for (const { prefix } of [ROW_KINDS.history, ROW_KINDS.versions]) {
    const rows = contextOf(cluster).overlay.iterate(engineRange(prefix, { start: "", end: "" }));
    keys.push(...(await finishCall(cluster, 60_000, rows.next(1_000))).map(({ key }) => key));
    await rows.close();
  }
  return keys;
}

export async function startWorld(policy: KeyPolicyInit) {
  const procedures = () => compileProcedures([{ file: "set.js", text: SET }]);
  const options = { storeCount: 1, settings: { replicas: 1 }, raft: RAFT, procedures };
  const cluster = await startSmallCluster(createSimContext(1), options);
  const env = processEnvironment(cluster, "c");
  const kv = createClient({ pd: cluster.pd, timeoutMs: 50_000 }, env);
  const finish = <T>(call: Promise<T>) => finishCall(cluster, 60_000, call);
  const set = (changed: KeyPolicyInit) => finish(policyCallsOf(kv).set({ prefix: "t/", name: "flags", ...changed }));
  const wait = (ms: number) => cluster.queue.runUntil(cluster.queue.nowMs + ms);
  /** A time between the writes before and after it. */
  const mark = async () => {
    await wait(SKEW_MS);
    const time = new Date(env.clock.wallMs());
    await wait(SKEW_MS);
    return time;
  };
  const values = async (key: string) => (await finish(kv.history(key))).map(({ value }) => value?.toString());
  await set(policy);
  assert.ok(await splitAt(cluster, "t/m"));
  return { cluster, env, kv, finish, set, wait, mark, values };
}
