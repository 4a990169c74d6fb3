import assert from "node:assert/strict";
import { cutSource, type Cut, type CutSource } from "@rhea/backup";
import { createClient } from "@rhea/client";
import { sleep } from "@rhea/common";
import { BackupMethods } from "@rhea/proto";
import { waitFor, finishCall } from "../merges/merge-context.js";
import { processEnvironment, type ProcessEnvironment } from "../world/process-environment.js";
import { randomLeader } from "../world/sim-cluster.js";
import { startSmallCluster, type SmallCluster } from "../world/small-cluster.js";
import { createSimContext } from "../world/context.js";
import { CutFaults } from "./cut-faults.js";

const RAFT = { tickMs: 100, electionTicks: 10, heartbeatTicks: 2, maxMessageBytes: 1 << 16 };

describe("the cut source", () => {
  let cluster: SmallCluster;
  let env: ProcessEnvironment;
  let source: CutSource;
  beforeEach(async () => {
    cluster = await startSmallCluster(createSimContext(1), { storeCount: 3, raft: RAFT });
    env = processEnvironment(cluster, "agent");
    source = cutSource({ admin: cluster.admin, env });
    assert.deepEqual((await take()).gaps, []);
  });

  const finish = <T>(call: Promise<T>) => finishCall(cluster, 30_000, call);

  const take = (): Promise<Cut> => finish(source.take());

  it("completes a cut after PD and the leader's store have died", async () => {
    cluster.members[0]?.kill();
    randomLeader(cluster)?.store.kill();
    const { gaps, storeBoots } = await take();
    assert.deepEqual([gaps, storeBoots.length], [[], 2]);
  });

  it("reports the stores' clocks only where they disagree with the agent's", async () => {
    const { timeMs, storeTimesMs } = await take();
    assert.deepEqual(storeTimesMs, [timeMs, timeMs, timeMs]);
    const clock = { monotonicMs: () => env.clock.monotonicMs(), wallMs: () => env.clock.wallMs() + 3_600_000 };
    source = cutSource({ admin: cluster.admin, env: { ...env, clock: { ...env.clock, ...clock } } });
    const ahead = await take();
    assert.deepEqual(
      ahead.storeTimesMs?.map((storeMs) => Math.round((ahead.timeMs - storeMs) / 60_000)),
      [60, 60, 60],
    );
  });

  it("returns gaps without a quorum, and fails without any store", async () => {
    for (const store of cluster.stores().slice(1)) store.kill();
    const { regions, gaps } = await take();
    assert.deepEqual([regions.length, gaps.length], [0, 1]);
    cluster.stores()[0]?.kill();
    await assert.rejects(take(), { code: "UNAVAILABLE", message: /connection refused/ });
  });

  it("gives up reading from a store that went silent after the cut", async () => {
    const cut = await take();
    const [region = assert.fail()] = cut.regions;
    randomLeader(cluster)?.store.pause(60_000);
    const beganMs = env.clock.monotonicMs();
    for (let read = 0; read < 2; read++)
      await assert.rejects(finish(cut.read(region)[Symbol.asyncIterator]().next()), /stopped answering/);
    assert.ok(env.clock.monotonicMs() - beganMs < 6_000);
  });

  it("lengthens the hold until slow disks have drained @slow", async () => {
    for (const { disk } of cluster.stores()) disk.slowByMs = 100;
    const client = createClient({ pd: cluster.pd }, env);
    const write = (): void => {
      void Promise.allSettled([client.put("key", "value")]);
      cluster.later(30, 30, write);
    };
    write();
    await finish(sleep(env.scheduler, 500));
    assert.deepEqual((await take()).gaps, []);
  });

  it("leaves out a store whose hold began after the cut's instant", async () => {
    const faults = new CutFaults(cluster);
    source = cutSource({ admin: cluster.admin, env: { ...env, net: faults.wrap(env) }, retryMs: 0 });
    faults.plan("lateHold");
    assert.match((await take()).gaps[0]?.reason ?? "", /answered too late/);
  });

  it("gets no terms from replicas that wait for the stale-disk check", async () => {
    const [store = assert.fail()] = cluster.stores();
    for (const one of [...cluster.members, ...cluster.stores()]) one.kill();
    store.start();
    assert.ok(await waitFor(cluster, 5_000, () => store.running !== undefined));
    const request = { clusterId: 1, storeId: store.storeId, cutId: "cut" };
    const release = env.net
      .connect(store.running?.address ?? "")
      .unary(BackupMethods.Release, request, { timeoutMs: 1_000 });
    assert.deepEqual((await finish(release)).replicas, []);
  });

  it("refuses a cluster that is being restored, even while PD is down", async () => {
    const refusal = { code: "OPERATION_REFUSED", message: /being restored/ };
    await finish(cluster.admin.beginRestore("backup"));
    await assert.rejects(take(), refusal);
    await finish(sleep(env.scheduler, 3_000));
    cluster.members[0]?.kill();
    await assert.rejects(take(), refusal);
  });
});
