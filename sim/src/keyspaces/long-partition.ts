/**
 * Checks that idle watches survive a partition. The keyspace is compacted beyond their start, and then one store is cut
 * off, perhaps in one direction. Watches at the other stores must receive a new write during the partition, and the
 * watch at that store after it. None may end or be cancelled as compacted.
 */
import { InvariantError, fromLatin1 } from "@rhea/common";
import { toBytes } from "@rhea/proto";
import { CompactionRequest, PutRequest, WatchRequest, WatchResponse } from "@rhea/proto/etcd";
import { leaderOf } from "../merges/merge-context.js";
import { regionOf, type KeyspaceCluster } from "./keyspace-cluster.js";
import { CODE, type SimEtcdPort } from "./etcd-port.js";

const KEY = fromLatin1("quiet");
/** Stores advance the resume point of an idle watch every second. This lets it pass the compacted revision. */
const SETTLE_MS = 1_500;

/** Begins in a healed cluster, and leaves one. */
export async function runLongPartition(cluster: KeyspaceCluster): Promise<void> {
  const { queue, random, until, partitions, admin } = cluster;
  const { name } = random.pick(cluster.histories);
  const region = regionOf(cluster, name);
  const leader = region && random.chance(0.7) ? leaderOf(cluster, region.descriptor) : undefined;
  const { node } = leader ?? random.pick(cluster.stores());
  const ports = cluster.ports.filter(({ isOpen }) => isOpen);
  const others = ports.filter((port) => port.node !== node);
  const write = (method: string, request: Uint8Array) =>
    until(`${method} fails`, () => failureOf(random.pick(others), name, method, request));
  const reachable = others.flatMap((port) => [false, true].map((isStrict) => watch(cluster, port, name, isStrict)));
  const all = [
    ...reachable,
    ...ports.filter((port) => port.node === node).map((port) => watch(cluster, port, name, false)),
  ];
  const awaitResponses = (what: string, watches: typeof all, count: number) =>
    until(what, () => watches.find(({ responses }) => responses < count)?.node ?? "");

  await awaitResponses("a watcher is not created", all, 1);
  for (const key of ["x", "y", "z"]) await write("KV/Put", toBytes(PutRequest, { key: fromLatin1(key) }));
  await until("the compaction fails", async () => {
    const revision = (await admin.keyspaces.describe(name))?.revision;
    return failureOf(random.pick(others), name, "KV/Compact", toBytes(CompactionRequest, { revision }));
  });
  await queue.runUntil(queue.nowMs + SETTLE_MS);
  const outwards = others.map((other): [string, string] => [node, other.node]);
  const inwards = others.map((other): [string, string] => [other.node, node]);
  const heal = partitions.block(random.pick([outwards, inwards, [...outwards, ...inwards]]));
  cluster.count("longCut");
  await write("KV/Put", toBytes(PutRequest, { key: KEY }));
  await awaitResponses(`a watch is silent while ${node} is cut off`, reachable, 2);
  heal();
  await awaitResponses("a watch is silent after a cut", all, 2);
  for (const { close } of all) close();
}

/**
 * Returns a call's error message, or "" on success. OUT_OF_RANGE means that an earlier attempt has compacted already.
 */
function failureOf(port: SimEtcdPort, keyspace: string, method: string, request: Uint8Array): Promise<string> {
  return new Promise((resolve) => {
    const rpc = port.call(keyspace, method, {
      onMessage: () => undefined,
      onEnd: ({ code, message }) => resolve(code === CODE.outOfRange ? "" : message),
    });
    rpc.send(request);
  });
}

function watch({ onViolation }: KeyspaceCluster, port: SimEtcdPort, keyspace: string, requiresLeader: boolean) {
  const fail = (how: string) => onViolation(new InvariantError(`a watch of ${keyspace} at ${port.node} ends: ${how}`));
  const rpc = port.call(keyspace, "Watch/Watch", {
    requiresLeader,
    onMessage(bytes) {
      if (WatchResponse.decode(bytes).canceled) fail("it is compacted");
      seen.responses++;
    },
    onEnd: ({ code, message }) => code === CODE.ok || fail(message),
  });
  const seen = { node: port.node, responses: 0, close: () => rpc.cancel({ code: CODE.ok, message: "" }) };
  rpc.send(toBytes(WatchRequest, { createRequest: { key: KEY } }));
  return seen;
}
