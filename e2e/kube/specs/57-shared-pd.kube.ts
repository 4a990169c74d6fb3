/** Three RheaClusters share one PD. A guest is deleted, then the host: the one that is left notices nothing. */
import assert from "node:assert/strict";
import { conditionOf, startLoad, until, useLane } from "../harness/index.js";

describe("clusters that share a placement driver", () => {
  const lane = useLane({ operator: true });
  const [host, stays, goes] = ["host", "stays", "goes"].map((name) => () => lane.rheaCluster(name)) as [Get, Get, Get];
  type Get = () => ReturnType<typeof lane.rheaCluster>;
  const small = {
    stores: { replicas: 1, storage: { size: "1Gi" } },
    regions: { replicas: 1 },
    deletionPolicy: "Delete",
  };
  const guest = { ...small, pd: { cluster: "host" } };
  const plugin = async (...args: readonly string[]) => {
    const { code, out, err } = await lane.plugin(["--timeout", "30s", ...args]);
    assert.equal(code, 0, out + err);
    return out;
  };

  it("a guest waits for its host, and then runs without PD pods of its own", async () => {
    await stays().apply(guest);
    await stays().until(
      "Blocked names the host",
      (cluster) => /RheaCluster host, .* does not exist/.test(conditionOf(cluster, "Blocked")?.message ?? ""),
      60_000,
    );
    await host().apply({ ...small, pd: { replicas: 1 } });
    await goes().apply(guest);
    for (const cluster of [host, stays, goes]) await cluster().untilReady(180_000);
    assert.deepEqual(await stays().pods("pd"), []);
    await plugin("put", "stays", "whose", "stays");
    assert.equal(await (await host().connect()).get("whose"), undefined);
  });

  it("a guest notices neither the deletion of another nor that of the host in the foreground", async () => {
    const pods = async () =>
      [...(await stays().pods()), ...(await host().pods("pd"))].map(({ metadata, status }) => [
        metadata.uid,
        status?.containerStatuses?.[0]?.restartCount,
      ]);
    const before = await pods();
    const admin = await host().admin();
    const client = await stays().connect({ pd: [host().pdAddress] });
    const load = await startLoad(client, { writers: 1, pauseMs: 50 });
    await Promise.all([
      goes().remove(),
      lane.kubectl(["delete", "rheacluster/host", "--cascade=foreground", "--wait=false"]),
    ]);
    await until(
      "PD has one guest",
      async () => (await admin.guests()).map(({ name }) => name).join() === "stays",
      60_000,
    );
    await host().until(
      "it says why it stays",
      (one) => conditionOf(one, "Ready")?.reason === "DeletedWithGuests",
      60_000,
    );
    await until("the host's store is stopped", async () => (await host().pods("store")).length === 0, 60_000);
    const seen = await load.stop();
    assert.equal(seen.failed, 0, JSON.stringify(seen.errors));
    assert.equal((await client.admin.stores())[0]?.connected, true);
    assert.equal(conditionOf(await stays().get(), "Ready")?.status, "True");
    assert.deepEqual(await pods(), before);
  });

  it("the host goes with its last guest", async () => {
    await stays().remove();
    await until("the host is gone", async () => (await host().get()) === undefined, 60_000);
    const left = () => lane.kubectl(["get", "pod,pvc,secret,service,pdb,networkpolicy", "-o", "name"]);
    await until("nothing is left", async () => (await left()) === "", 60_000, { describe: left });
  });
});
