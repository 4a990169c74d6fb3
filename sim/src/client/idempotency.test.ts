/** Requests with idempotency keys that two clients repeat, as two gateways would. */
import assert from "node:assert/strict";
import { RheaError, createClient, type RheaClient } from "@rhea/client";
import { IDEMPOTENCY, type IdempotentOptions } from "@rhea/proto";
import { finishCall, leaderOf, regionsOf, retryUntilAccepted, splitAt, waitFor } from "../merges/merge-context.js";
import { createSimContext } from "../world/context.js";
import { isConverged } from "../world/invariants.js";
import { processEnvironment } from "../world/process-environment.js";
import { startSmallCluster } from "../world/small-cluster.js";
import { wireError } from "./testing/fault-proxy.js";
import { makeSimulation } from "./testing/simulation.js";

const RAFT = { tickMs: 100, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 4096 };

type Write = (kv: RheaClient, options: IdempotentOptions) => Promise<unknown>;

/** The regions ..m and m... */
async function start() {
  const cluster = await startSmallCluster(createSimContext(1), { storeCount: 3, raft: RAFT });
  const envs = ["g1", "g2"].map((name) => processEnvironment(cluster, name));
  const [one, other] = envs.map((env) => createClient({ pd: cluster.pd }, env)) as [RheaClient, RheaClient];
  const { rng, clock } = envs[0]!;
  const finish = <T>(call: Promise<T>) => finishCall(cluster, 120_000, call);
  assert.ok(await splitAt(cluster, "m"));
  const request = (write: Write) => {
    const key = { id: rng.bytes(16), issuedAt: Math.floor(clock.wallMs()), fingerprint: rng.bytes(8) };
    return (kv: RheaClient, timeoutMs?: number) => write(kv, { [IDEMPOTENCY]: key, timeoutMs });
  };
  const merge = async () => {
    const { regionId } = regionsOf(cluster)[0]!;
    assert.ok(await retryUntilAccepted(cluster, () => cluster.admin.merge(regionId)));
    assert.ok(await waitFor(cluster, 5_000, () => regionsOf(cluster).every((region) => region.regionId !== regionId)));
  };
  const restartLeader = async () => {
    const leader = leaderOf(cluster, regionsOf(cluster).at(-1)!)!;
    leader.kill();
    await waitFor(cluster, 3_000, () => false);
    leader.start();
    await cluster.until("no recovery", () => isConverged(cluster.stores(), "members"));
  };
  const split = async (key: string) => assert.ok(await splitAt(cluster, key));
  return {
    one,
    other,
    finish,
    request,
    accidents: [() => split("t"), restartLeader, merge, merge, () => split("c")],
  };
}

describe("a request with an idempotency key", function () {
  this.timeout(120_000);

  it("returns its first result after splits, a failover and merges @slow", async () => {
    const { one, other, finish, request, accidents } = await start();
    const requests = [
      request((kv, options) => kv.getSequence("x", 10, options)),
      request((kv, options) => kv.putEntry("x", "first", options)),
      request((kv, options) => kv.deleteRange({ start: "a", end: "z" }, options)),
      request((kv, options) =>
        kv
          .atomic()
          .put("a", "first")
          .put("x", "first")
          .commit({ ...options, versions: true }),
      ),
      request((kv, options) => kv.atomic().check("a", "later").delete("x").commit(options)),
    ];
    const results: unknown[] = [];
    for (const send of requests) results.push(await finish(send(one)));
    await finish(one.putAll(["a", "x"].map((key) => ({ key, value: "later" }))));
    for (const accident of accidents) {
      await accident();
      for (const [at, send] of requests.entries()) assert.deepEqual(await finish(send(other)), results[at]);
    }
    assert.deepEqual((await finish(one.multiGet(["a", "x"]))).map(String), ["later", "later"]);
  });

  it("is applied once by clients that race and give up early, while those happen @slow", async () => {
    const { one, other, finish, request, accidents } = await start();
    const state = { isRunning: true, count: 0 };
    const untilAnswered = async (send: ReturnType<typeof request>, kv: RheaClient) => {
      for (let timeoutMs = 1; ; timeoutMs *= 2) {
        try {
          return await send(kv, timeoutMs);
        } catch (error) {
          assert.match(RheaError.from(error).code, /DEADLINE_EXCEEDED|LEADER_NOT_AVAILABLE/);
        }
      }
    };
    const work = async () => {
      for (; state.isRunning; state.count++) {
        const send = request((kv, options) => kv.getSequence("x", 1, options));
        const expected = { start: state.count, end: state.count + 1 };
        assert.deepEqual(await Promise.all([one, other].map((kv) => untilAnswered(send, kv))), [expected, expected]);
      }
    };
    const working = work();
    for (const accident of accidents) await accident();
    state.isRunning = false;
    await finish(working);
    assert.ok(state.count > accidents.length);
    assert.equal(await finish(one.getLatestSequence("x")), state.count);
  });

  it("learns of a full disk long before its deadline", async () => {
    const { client, proxy, time } = await makeSimulation();
    proxy.intercept = () => wireError("DISK_FULL", { retryAfterMs: 250 });
    const key = { id: Buffer.alloc(16), issuedAt: 1, fingerprint: Buffer.alloc(8) };
    const [options, sinceMs]: [IdempotentOptions, number] = [{ [IDEMPOTENCY]: key, timeoutMs: 10_000 }, time.nowMs];
    await assert.rejects(time.finish(client.put("a", "1", options)), { code: "DISK_FULL" });
    assert.ok(time.nowMs - sinceMs < 1_000);
  });
});
