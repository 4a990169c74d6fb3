/** Real stores in virtual time: which namespaces get the prefix of their name. */
import assert from "node:assert/strict";
import { createClient } from "@rhea/client";
import { claimPrefix, type ClaimRule } from "@rhea/operator";
import * as fc from "fast-check";
import { finishCall } from "./merges/merge-context.js";
import { createSimContext } from "./world/context.js";
import { processEnvironment } from "./world/process-environment.js";
import { startSmallCluster } from "./world/small-cluster.js";

const RAFT = { tickMs: 50, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };

describe("the prefix of a namespace's name @slow", () => {
  it("is refused where it has a key, a lock or a sequence, and stays with a namespace that has had it", async () => {
    const context = createSimContext((await fc.sample(fc.noBias(fc.nat()), { numRuns: 1 }))[0]!);
    const options = { storeCount: 1, settings: { replicas: 1 }, raft: RAFT, limitMs: 60_000 };
    const cluster = await startSmallCluster(context, options);
    const client = createClient({ pd: cluster.pd, timeoutMs: 50_000 }, processEnvironment(cluster, "c"));
    const finish = <T>(call: Promise<T>) => finishCall(cluster, 60_000, call);
    const claim = (rule: ClaimRule, ...names: string[]) =>
      finish(Promise.all(names.map((name) => claimPrefix(client, name, rule))));
    await finish(client.put("keys/a", ""));
    await finish(client.lock("locks/a", { leaseMs: 600_000 }).tryLock());
    await finish(client.getSequence("sequences/a", 1));
    assert.deepEqual(await claim("ifUnused", "keys", "locks", "sequences", "key"), [false, false, false, true]);
    assert.deepEqual(await claim("always", "keys"), [true]);
    await finish(client.put("key/a", ""));
    assert.deepEqual(await claim("never", "key", "keys", "locks", "empty"), [true, true, false, false]);
    const { failure } = await cluster.end({ operations: 0, completed: 0, close: () => client.close() });
    assert.equal(failure, undefined);
  }).timeout(60_000);
});
