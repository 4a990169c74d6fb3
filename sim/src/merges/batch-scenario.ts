/**
 * A batch write gets no response, its region splits between its keys, the client divides the batch, and the halves
 * merge again. Two commands with one sequence number then reach one region. Both must be applied if the original never
 * was, and neither if it was.
 */
import { createClient, type RheaClient } from "@rhea/client";
import { InvariantError } from "@rhea/common";
import { Command, KvMethods, type KvRequestsInit } from "@rhea/proto";
import { processEnvironment } from "../world/process-environment.js";
import type { SmallCluster } from "../world/small-cluster.js";
import { retryUntilAccepted, regionsOf, splitAt, waitFor } from "./merge-context.js";

export const BATCH_SCENARIOS = ["applied list over split and merge", "lost list over split and merge"] as const;

function connect(cluster: SmallCluster, name: string): RheaClient {
  return createClient({ pd: cluster.pd, timeoutMs: 30_000, attemptTimeoutMs: 100 }, processEnvironment(cluster, name));
}

/** Advances virtual time until the call has ended; undefined if it failed. */
async function outcome<T>(cluster: SmallCluster, call: Promise<T>): Promise<{ value: T } | undefined> {
  let ended = undefined as { value: T } | "failed" | undefined;
  call.then(
    (value) => (ended = { value }),
    () => (ended = "failed"),
  );
  await waitFor(cluster, 31_000, () => ended !== undefined);
  return ended === "failed" ? undefined : ended;
}

/**
 * With `isApplied` the batch's responses are blocked, and another client overwrites its keys, so that a second
 * application would show. Otherwise its requests are blocked. `round` makes the keys unique. If a call fails, the
 * scenario ends without a verdict. It replaces `net.tap` and heals all partitions, so run nothing else beside it.
 */
export async function runBatchScenario(cluster: SmallCluster, round: number, isApplied: boolean): Promise<void> {
  const { partitions, stores, net, random, admin } = cluster;
  const name = `lister${round}`;
  const [writer, other] = [connect(cluster, name), connect(cluster, `other${round}`)];
  // Beyond the keys of the mix, whose last deleteRange may still be in flight.
  const keys = [`list/${round}a`, `list/${round}c`];
  const boundary = `list/${round}b`;
  const all = (value: string) => keys.map((key) => ({ key, value }));
  const read = async () => (await outcome(cluster, other.multiGet(keys)))?.value.join();
  const run = async (): Promise<void> => {
    if ((await outcome(cluster, writer.putAll(all("first")))) === undefined) return;
    const heal = partitions.block(stores().map(({ node }) => (isApplied ? [node, name] : [name, node])));
    const list = writer.putAll(all("list"));
    list.catch(() => undefined); // checked below
    await waitFor(cluster, 200, () => false);
    const isOverwritten = isApplied && (await read()) === "list,list";
    if (isOverwritten && (await outcome(cluster, other.putAll(all("later")))) === undefined) return;
    await splitAt(cluster, boundary);
    await waitFor(cluster, 1_500, () => false); // the client asks PD for the route meanwhile
    const halves = regionsOf(cluster).filter(({ start, end }) => start === boundary || end === boundary);
    const [source, target] = random.chance(0.5) ? halves : halves.toReversed();
    await retryUntilAccepted(cluster, () => admin.merge(source?.regionId ?? 0, { into: target?.regionId }));
    await waitFor(cluster, 3_000, () => regionsOf(cluster).every(({ start }) => start !== boundary));
    await waitFor(cluster, random.pick([0, 100, 3_000]), () => false);
    const parts = new Map<string, Set<string>>();
    net.tap = (from, _to, path, message) => {
      if (from === name && path === KvMethods.Operations.path) recordParts(parts, message as KvRequestsInit);
    };
    heal();
    const isDone = (await outcome(cluster, list)) !== undefined;
    net.tap = undefined;
    const found = isDone ? await read() : undefined;
    if (found === undefined) return;
    const wanted = isOverwritten ? "later,later" : "list,list";
    if (found !== wanted)
      cluster.onViolation(new InvariantError(`a list's retry over split and merge leaves ${found}, not ${wanted}`));
    if ([...parts.values()].some(({ size }) => size > 1)) cluster.count(BATCH_SCENARIOS[isOverwritten ? 0 : 1]);
  };
  await run();
  partitions.healAll();
  await Promise.all([writer.close(), other.close()]);
}

/** By region and seq: the first keys of the commands that carry it. */
function recordParts(parts: Map<string, Set<string>>, { regions }: KvRequestsInit): void {
  for (const { regionId, operations } of regions ?? []) {
    for (const { command } of operations ?? []) {
      if (!command) continue;
      const { seq, entries } = Command.decode(command);
      const name = `${regionId ?? 0}/${seq}`;
      parts.set(name, (parts.get(name) ?? new Set<string>()).add(String(entries[0]?.key)));
    }
  }
}
