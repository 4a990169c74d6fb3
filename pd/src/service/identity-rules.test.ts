import { strict as assert } from "node:assert";
import { StoreStats } from "@rhea/proto";
import { overWire } from "../testing/requests.js";
import { NOW, sampleCluster, sampleIdentity } from "../testing/samples.js";
import type { Cluster, StoreIdentity } from "../cluster/index.js";
import { requireAdmissible } from "./identity-rules.js";

const known = sampleIdentity(1, { bootNonce: "b" });

function admit(change: Partial<StoreIdentity>, prepare: (cluster: Cluster) => void = () => undefined): string {
  const cluster = sampleCluster(2);
  prepare(cluster);
  try {
    requireAdmissible({ ...known, ...change }, cluster, NOW);
    return "admitted";
  } catch (error) {
    return (error as { code: string }).code;
  }
}

describe("requireAdmissible", () => {
  it("admits the same boot again and every newer incarnation", () => {
    assert.equal(admit({}), "admitted");
    assert.equal(admit({ incarnation: 2, bootNonce: "c", address: "elsewhere:1" }), "admitted");
    const met = { bootNonce: "b".repeat(32) };
    const prepare = (cluster: Cluster) => cluster.stores.putIdentity({ ...known, ...met }, NOW);
    const later = (...earlier: string[]) => ({
      bootNonce: "c".repeat(32) + earlier.map((one) => one.repeat(16)).join(""),
    });
    assert.equal(admit(later("a", "b"), prepare), "admitted");
    assert.equal(admit(later("a", "d"), prepare), "STALE_IDENTITY");
  });

  it("refuses copies, older incarnations, other disks and tombstones as STALE_IDENTITY", () => {
    assert.equal(admit({ bootNonce: "cc" }), "STALE_IDENTITY");
    assert.equal(admit({ incarnation: 0 }), "STALE_IDENTITY");
    assert.equal(admit({ uuid: "other", incarnation: 2 }), "STALE_IDENTITY");
    assert.equal(admit({ name: "other", incarnation: 2 }), "STALE_IDENTITY");
    const bury = (cluster: Cluster) => cluster.stores.setDesiredState(1, { lifecycle: "tombstone" });
    assert.equal(admit({ incarnation: 2 }, bury), "STALE_IDENTITY");
  });

  it("refuses an image that was taken while the store ran: a later boot with a log that ends before what was durable", () => {
    const cluster = sampleCluster(2);
    cluster.stores.putIdentity(known, NOW);
    cluster.stores.recordHeartbeat(1, overWire(StoreStats, { logFrame: 70 }), NOW);
    const start = (bootNonce: string, logEnd: number) => () =>
      requireAdmissible({ ...known, incarnation: bootNonce === "b" ? 1 : 2, bootNonce }, cluster, NOW, logEnd);
    assert.throws(start("c", 70), /its log ends before frame 70 after 70 was durable/);
    assert.doesNotThrow(start("c", 71));
    assert.doesNotThrow(start("c", 0)); // an earlier version does not say
    assert.doesNotThrow(start("b", 20)); // the same process registers again
  });

  it("checks a store that took part in only some regions meanwhile by the boots and log ends of then", () => {
    const cluster = sampleCluster(2);
    cluster.stores.putIdentity({ ...known, bootNonce: "b".repeat(32) }, NOW);
    cluster.stores.recordHeartbeat(1, overWire(StoreStats, { logFrame: 70 }), NOW);
    const after = (incarnation: number, logEnd: number, boot: string) => () => {
      const heading = [incarnation, logEnd].map((each) => each.toString(16).padStart(16, "0")).join("");
      const bootNonce = "c".repeat(32) + heading + boot.repeat(16);
      requireAdmissible({ ...known, incarnation: incarnation + 1, bootNonce }, cluster, NOW, 500);
    };
    assert.throws(after(1, 10, "d"), /another process with incarnation 1/);
    assert.doesNotThrow(after(1, 10, "b"));
    assert.throws(after(2, 70, "d"), /ends before frame 70/);
    assert.doesNotThrow(after(2, 71, "d"));
  });

  it("believes no length that a log cannot have: the store would be refused for ever", () => {
    const cluster = sampleCluster(2);
    cluster.stores.putIdentity(known, NOW);
    cluster.stores.recordHeartbeat(1, overWire(StoreStats, { logFrame: 2 ** 53 - 1 }), NOW);
    requireAdmissible({ ...known, incarnation: 2, bootNonce: "c" }, cluster, NOW, 71);
  });

  it("takes a known name under a new id for a lost disk until the old store is down", () => {
    const fresh = { storeId: 9, uuid: "u9", address: "new:1" };
    assert.equal(admit(fresh), "DISK_LOST");
    assert.equal(
      admit(fresh, (cluster) => cluster.stores.setDesiredState(1, { diskLost: true, diskLostReason: "test" })),
      "admitted",
    );
    assert.equal(admit({ ...fresh, name: "s9" }), "admitted");
  });

  it("gives an address to one live store only", () => {
    const fresh = { storeId: 9, uuid: "u9", name: "s9", address: "s2:1" };
    assert.equal(admit(fresh), "ALREADY_EXISTS");
    assert.equal(admit({ ...fresh, address: "new:1", raftAddress: "s2:1" }), "ALREADY_EXISTS");
    assert.equal(
      admit(fresh, (cluster) => cluster.stores.setDesiredState(2, { diskLost: true, diskLostReason: "test" })),
      "admitted",
    );
    assert.equal(admit({ incarnation: 2, address: "s2:1" }), "ALREADY_EXISTS");
  });

  it("lets a known store, but no new one, take the address of a store that is not connected", () => {
    const disconnect = (cluster: Cluster) => cluster.stores.setConnected(2, false);
    assert.equal(admit({ incarnation: 2, address: "s2:1" }, disconnect), "admitted");
    assert.equal(admit({ incarnation: 2, address: "s2:1", uuid: "other" }, disconnect), "STALE_IDENTITY");
    assert.equal(admit({ storeId: 9, uuid: "u9", name: "s9", address: "s2:1" }, disconnect), "ALREADY_EXISTS");
  });
});
