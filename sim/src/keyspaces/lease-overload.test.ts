/** Leases and locks on overloaded stores: those that are renewed survive, and the others expire. */
import assert from "node:assert/strict";
import { createClient } from "@rhea/client";
import type { QueueName } from "@rhea/common/admission";
import { answerOf, encodeRequest } from "@rhea/etcd/testing";
import { DEFAULT_KEYSPACE as NAME } from "@rhea/proto";
import { createSimContext } from "../world/context.js";
import { processEnvironment } from "../world/process-environment.js";
import type { SimStore } from "../world/sim-store.js";
import { startSmallCluster } from "../world/small-cluster.js";

/** No overload here causes an election, after which leases would get a grace period. */
const RAFT = { tickMs: 100, electionTicks: 30, heartbeatTicks: 2, maxMessageBytes: 1 << 16 };
const TTL_MS = 2_000;
const [RENEWED, ABANDONED] = [1n, 2n];
const HEAP_BYTES = 64 << 20;

const engineOf = ({ engine }: SimStore) => engine ?? assert.fail("the store is down");
const tenantAt = (store: SimStore, name: string = NAME) => engineOf(store).admission.tenant("keyspace", name);

async function startWorld() {
  const spendCpu = new Map<SimStore, (ms: number) => void>();
  const cluster = await startSmallCluster(createSimContext(1), {
    storeCount: 3,
    raft: RAFT,
    keyspaces: [NAME],
    settings: { leaderBalanceLimit: 0, scatterLimit: 0 },
    overrides(store, incarnation) {
      const { env } = incarnation;
      let busyUntilMs = 0;
      const monotonicMs = () => Math.max(busyUntilMs, env.clock.monotonicMs());
      spendCpu.set(store, (ms) => store.pause((busyUntilMs = monotonicMs() + ms) - env.clock.monotonicMs()));
      return {
        env: { ...env, clock: { wallMs: () => env.clock.wallMs(), monotonicMs } },
        heapLimitBytes: HEAP_BYTES,
      };
    },
  });
  const { queue, pd } = cluster;
  const client = createClient({ pd }, processEnvironment(cluster, "c"));
  const pass = (ms: number) => queue.runUntil(queue.nowMs + ms);
  await Promise.all([client.admin.keyspaces.create(NAME), pass(8_000)]);
  const replicaAt = (store: SimStore) => engineOf(store).keyspaces.all.replicaOf(NAME)!;
  const [leader, follower] = [true, false].map((leads) =>
    cluster.stores().find((store) => replicaAt(store).group.isLeader === leads),
  );
  assert.ok(leader && follower);
  const every = (ms: number, run: () => void): void => {
    run();
    queue.plan(ms, () => every(ms, run));
  };
  /** Keeps `count` other tenants busy at one priority. The keyspace and the user have a backlog of their own there. */
  const flood = (store: SimStore, name: QueueName, count: number): void => {
    const others = Array.from({ length: count }, (_, i) => tenantAt(store, `other-${i}`));
    for (const tenant of [...others, tenantAt(store), engineOf(store).admission.tenant("user", "system/anonymous")])
      tenant.run(() => (spendCpu.get(store)?.(8), true), name);
  };
  return { cluster, client, pass, every, flood, leader, follower, leases: replicaAt(leader).state.leases };
}

type World = Awaited<ReturnType<typeof startWorld>>;

/** Grants both leases, and renews one through `store`. Returns a function for the longest time without a response. */
async function holdLease({ cluster: { queue, ports }, pass, every, leases }: World, store: SimStore) {
  const port = ports.findLast(({ node }) => node === store.node)!;
  const ignore = { onMessage: () => undefined, onEnd: () => undefined };
  for (const id of [RENEWED, ABANDONED])
    port.call(NAME, "Lease/LeaseGrant", ignore).send(encodeRequest("LeaseGrant", { id, ttl: TTL_MS / 1_000 }));
  await pass(200);
  assert.equal(leases.size, 2);
  let [answeredMs, longestMs] = [queue.nowMs, 0];
  const longestGapMs = () => Math.max(longestMs, queue.nowMs - answeredMs);
  const onMessage = (response: Uint8Array): void => {
    if (answerOf("LeaseKeepAlive", response).ttl !== undefined) [longestMs, answeredMs] = [longestGapMs(), queue.nowMs];
  };
  const stream = port.call(NAME, "Lease/LeaseKeepAlive", { ...ignore, onMessage });
  const renew = () => (stream.send(encodeRequest("LeaseKeepAlive", { id: RENEWED })), false);
  // The real port reads its connections in this queue.
  every(TTL_MS / 3, () => tenantAt(store).run(renew, "network"));
  await pass(600);
  return longestGapMs;
}

const overlayOf = (store: SimStore) => [...engineOf(store).internals()][0]!.context.overlay;
const fillOverlay = (store: SimStore) =>
  void Object.defineProperty(overlayOf(store), "isFull", { value: true, configurable: true });

type Overload = (world: World, connectedTo: SimStore) => void;

/** Renewals are answered within the TTL, which etcd's Go client requires. */
const OVERTAKEN: Record<string, Overload> = {
  "a hundred busy neighbours": ({ flood, leader }) => flood(leader, "apply", 100),
  "memory pressure"({ every, leader, follower }) {
    for (const store of [leader, follower]) {
      tenantAt(store).budgets.requests.reserve(HEAP_BYTES / 8);
      const live = { heapBytes: 0.8 * HEAP_BYTES, pageBytes: 0, bufferBytes: 0 };
      every(1_000, () => engineOf(store).keyspaces.all.onMeasured(live));
    }
  },
  "an engine that is behind"({ cluster, leader }) {
    fillOverlay(leader);
    cluster.queue.plan(4_000, () => void Reflect.deleteProperty(overlayOf(leader), "isFull"));
  },
};

/** Renewals are late, so the leader must postpone expiry. */
const DELAYING: Record<string, Overload> = {
  "connections that are read late": ({ flood }, store) => flood(store, "network", 200),
  "a stall of the leader": ({ leader }) => leader.pause(1_700),
  "a late apply"({ cluster, leader }) {
    const overlay = overlayOf(leader);
    const whenWritable = overlay.whenWritable.bind(overlay);
    const delay = new Promise<void>((resolve) => cluster.queue.plan(3_000, resolve));
    overlay.whenWritable = (apply) => delay.then(() => whenWritable(apply));
  },
};

describe("an overloaded cluster @slow", () => {
  let world: World;
  beforeEach(async () => void (world = await startWorld()));
  afterEach(() => world.cluster.end({ operations: 0, completed: 0, close: () => world.client.close() }));

  for (const [name, overload] of Object.entries({ ...OVERTAKEN, ...DELAYING }))
    for (const role of ["leader", "follower"] as const)
      it(`expires only the lease that is not renewed at its ${role}, despite ${name}`, async () => {
        const longestGapMs = await holdLease(world, world[role]);
        overload(world, world[role]);
        await world.pass(10_000);
        assert.deepEqual(
          [...world.leases.values()].map(({ id }) => id),
          [RENEWED],
        );
        if (name in OVERTAKEN) assert.ok(longestGapMs() < TTL_MS, `${longestGapMs()} ms without a response`);
      });

  for (const name of ["busy neighbours", "an engine that is behind"])
    it(`renews a native lock despite ${name}`, async () => {
      const { cluster, client, pass, flood } = world;
      const lock = client.lock("lock", { leaseMs: TTL_MS, watchdog: true });
      await Promise.all([lock.lock(), pass(500)]);
      for (const store of cluster.stores())
        if (name === "busy neighbours") flood(store, "calls", 300);
        else fillOverlay(store);
      await pass(2 * TTL_MS);
      // With a backlog, the client changes to its second connection.
      for (let i = 0; i < 40; i++) client.put(`k${i}`, "v").catch(() => undefined);
      await pass(2 * TTL_MS);
      assert.ok(lock.isHeld);
    });
});
