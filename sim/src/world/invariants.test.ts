import assert from "node:assert/strict";
import { Command, ROW_KINDS, toBytes } from "@rhea/proto";
import { createSimContext } from "./context.js";
import { compareReplicas, isConverged } from "./invariants.js";
import { startSmallCluster } from "./small-cluster.js";

const RAFT = { tickMs: 500, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 << 20 };

describe("the simulator's comparison of replicas", () => {
  it("finds a value, sequence, lock and session that only one replica has @slow", async () => {
    const cluster = await startSmallCluster(createSimContext(1), { storeCount: 3, raft: RAFT });
    const compare = async () => isConverged(cluster.stores()) || compareReplicas(cluster.stores());
    await cluster.until("replicas differ", compare);
    assert.deepEqual(cluster.violations.map(String), []);
    const [region] = cluster.stores()[0]!.engine!.internals();
    assert.ok(region);
    for (const { prefix } of [ROW_KINDS.values, ROW_KINDS.sequences, ROW_KINDS.locks])
      region.context.overlay.put(`${prefix}a`, Buffer.of(1));
    const command = Command.decode(toBytes(Command, { clientId: Buffer.alloc(16), seq: 1, lowestOutstanding: 1 }));
    const sessions = region.sessions as ReturnType<typeof region.sessions.copy>; // writable, as it is for apply
    sessions.record(command, Buffer.of(1), { user: 0, featureLevel: 12 }, region.time.timestamp);
    region.markRecordDirty();
    await cluster.until("replicas differ", compare);
    assert.match(
      (await cluster.end(cluster.clients)).failure ?? "",
      /^region \d+: values, sequences, locks, sessions differ/,
    );
  }).timeout(60_000);
});
