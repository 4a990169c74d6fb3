/** Keyspaces on real processes with too little heap. */
import assert from "node:assert/strict";
import { Connection } from "./harness/etcd-connection.js";
import { KeyspaceCluster } from "./harness/keyspace-cluster.js";
import { until } from "./harness/process.js";

const HEAP_MIB = 160;
/** Their index counts as nearly half of that heap: with more, the replicas would stop. */
const KEYS = 180_000;
const LEASE = 7n;

describe("stores whose indexes have more than their part of the heap", function () {
  this.timeout(240_000);
  let cluster: KeyspaceCluster;
  before(() => (cluster = new KeyspaceCluster()).open(3));
  after(() => cluster.close());

  async function at<T>(store: string, use: (connection: Connection) => Promise<T>): Promise<T> {
    const connection = new Connection(cluster.endpointOf(store), "large");
    return use(connection).finally(() => connection.close());
  }

  async function fill(connection: Connection): Promise<void> {
    await connection.send("LeaseGrant", { id: LEASE, ttl: 3_600 });
    for (let from = 0; from < KEYS; from += 120) {
      const put = (_: unknown, i: number) => ({ requestPut: { key: `k/${from + i}`, value: "v", lease: LEASE } });
      await connection.send("Txn", { success: Array.from({ length: 120 }, put) });
    }
  }

  async function untilAllHave(value: string | undefined): Promise<void> {
    for (const store of cluster.stores) {
      // Reads fail while the index loads, and during the elections that long garbage collections cause.
      const read = () => at(store, (one) => one.get("k/9")).catch(String);
      const has = async () => cluster.crashed.length > 0 || (await read()) === value;
      await until(`${store} reads ${value}`, has, 60_000);
    }
    assert.deepEqual(cluster.crashed, []);
  }

  it("outlive the end of a lease that has all keys @long", async () => {
    const { stores } = cluster;
    await cluster.create("large");
    await at("store-0", fill);
    await cluster.stop(stores, "SIGTERM");
    cluster.useHeap(HEAP_MIB);
    await cluster.start(stores);
    await untilAllHave("v");

    // On a busy machine the call can find no leader, or time out although it takes effect.
    const revoke = () => at("store-0", (connection) => connection.send("LeaseRevoke", { id: LEASE }));
    const isRevoked = async () => {
      const error = await revoke().then(() => "", String);
      return cluster.crashed.length > 0 || error === "" || error.includes("lease not found");
    };
    await until("the lease is revoked", isRevoked, 60_000);
    await untilAllHave(undefined);
  });
});
