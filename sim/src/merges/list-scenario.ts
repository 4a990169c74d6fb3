/**
 * A batch write gets no response, its region splits between its keys, the client divides the batch, and the halves merge again. Two commands with one
 * sequence number then reach one region. Both must be applied if the original never was, and neither if it was.
 */
import { createClient, type RheaClient } from "@rhea/client";
import { InvariantError } from "@rhea/common";
import { Command, KvMethods, type KvRequestsInit } from "@rhea/proto";
import { createProcessTime } from "@rhea/testkit";
import type { SmallCluster } from "../world/small-cluster.js";
import { ask, regionsOf, splitAt, waitFor } from "./merge-context.js";

export const LIST_SCENARIOS = ["applied list over split and merge", "lost list over split and merge"] as const;

function connect({ queue, random, net, pd }: SmallCluster, name: string): RheaClient {
  const time = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
  return createClient(
    { pd, timeoutMs: 30_000, attemptTimeoutMs: 100 },
    { ...time, net: net.processNet(name, time).net, rng: random },
  );
}

/** Advances virtual time until the call has ended; undefined if it failed. */
async function outcome<T>(site: SmallCluster, call: Promise<T>): Promise<{ value: T } | undefined> {
  let ended = undefined as { value: T } | "failed" | undefined;
  call.then(
    (value) => (ended = { value }),
    () => (ended = "failed"),
  );
  await waitFor(site, 31_000, () => ended !== undefined);
  return ended === "failed" ? undefined : ended;
}

/** `round` makes its keys differ from those of all other scenarios. */
export async function playList(site: SmallCluster, round: number, isApplied: boolean): Promise<void> {
  const { partitions, stores, net, random, admin } = site;
  const name = `lister${round}`;
  const [lister, other] = [connect(site, name), connect(site, `other${round}`)];
  // Beyond the keys of the mix, whose last deleteRange may still be in flight.
  const keys = [`list/${round}a`, `list/${round}c`];
  const border = `list/${round}b`;
  const all = (value: string) => keys.map((key) => ({ key, value }));
  const read = async () => (await outcome(site, other.multiGet(keys)))?.value.join();
  const run = async (): Promise<void> => {
    if ((await outcome(site, lister.putAll(all("first")))) === undefined) return;
    const lower = partitions.block(stores().map(({ node }) => (isApplied ? [node, name] : [name, node])));
    const list = lister.putAll(all("list"));
    list.catch(() => undefined); // checked below
    await waitFor(site, 200, () => false);
    const isOverwritten = isApplied && (await read()) === "list,list";
    if (isOverwritten && (await outcome(site, other.putAll(all("later")))) === undefined) return;
    await splitAt(site, border);
    await waitFor(site, 1_500, () => false); // the client asks PD for the route meanwhile
    const halves = regionsOf(site).filter(({ start, end }) => start === border || end === border);
    const [source, target] = random.chance(0.5) ? halves : halves.toReversed();
    await ask(site, () => admin.merge(source?.regionId ?? 0, { into: target?.regionId }));
    await waitFor(site, 3_000, () => regionsOf(site).every(({ start }) => start !== border));
    await waitFor(site, random.pick([0, 100, 3_000]), () => false);
    const parts = new Map<string, Set<string>>();
    net.tap = (from, _to, path, message) => {
      if (from === name && path === KvMethods.Operations.path) noteParts(parts, message as KvRequestsInit);
    };
    lower();
    const isDone = (await outcome(site, list)) !== undefined;
    net.tap = undefined;
    const found = isDone ? await read() : undefined;
    if (found === undefined) return;
    const wanted = isOverwritten ? "later,later" : "list,list";
    if (found !== wanted)
      site.onViolation(new InvariantError(`a list's retry over split and merge leaves ${found}, not ${wanted}`));
    if ([...parts.values()].some(({ size }) => size > 1)) site.count(LIST_SCENARIOS[isOverwritten ? 0 : 1]);
  };
  await run();
  partitions.healAll();
  await Promise.all([lister.close(), other.close()]);
}

/** By region and seq: the first keys of the commands that carry it. */
function noteParts(parts: Map<string, Set<string>>, { regions }: KvRequestsInit): void {
  for (const { regionId, operations } of regions ?? []) {
    for (const { command } of operations ?? []) {
      if (!command) continue;
      const { seq, entries } = Command.decode(command);
      const name = `${regionId ?? 0}/${seq}`;
      parts.set(name, (parts.get(name) ?? new Set<string>()).add(String(entries[0]?.key)));
    }
  }
}
