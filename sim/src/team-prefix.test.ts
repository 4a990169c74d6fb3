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
    let tenant = "east/1";
    const claim = (rule: ClaimRule, ...names: string[]) =>
      finish(Promise.all(names.map((name) => claimPrefix(client, name, rule, tenant))));
    await finish(client.put("keys/a", ""));
    await finish(client.lock("locks/a", { leaseMs: 600_000 }).tryLock());
    await finish(client.getSequence("sequences/a", 1));
    assert.deepEqual(await claim("ifUnused", "keys", "locks", "sequences", "key"), ["used", "used", "used", "own"]);
    assert.deepEqual(await claim("always", "keys"), ["own"]);
    await finish(client.put("key/a", ""));
    assert.deepEqual(await claim("never", "key", "keys", "locks", "empty"), ["own", "own", "used", "used"]);
    tenant = "east/2";
    assert.deepEqual(
      [await claim("ifUnused", "key"), await claim("ifFirst", "keys", "locks")],
      [["earlier"], ["earlier", "own"]],
    );
    tenant = "west/3";
    assert.deepEqual(await claim("never", "key", "empty"), ["own", "used"]);
    const { failure } = await cluster.end({ operations: 0, completed: 0, close: () => client.close() });
    assert.equal(failure, undefined);
  }).timeout(60_000);
});
