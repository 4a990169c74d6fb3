/** A replica moves away, its data can be brought back, and it moves back over them. Runs the built programs. */
import assert from "node:assert/strict";
import type { Admin } from "@rhea/client";
import { suiteCluster } from "./harness/local-cluster.js";
import { metricsOf } from "./harness/probes.js";
import { until } from "./harness/process.js";

const regionOf = async (admin: Admin) => (await admin.regions()).routes[0]?.region;

async function move(admin: Admin, fromStoreId: number, storeId: number): Promise<void> {
  const regionId = (await regionOf(admin))?.regionId ?? 0;
  await admin.addOperation({ kind: "replace-peer", regionId, fromStoreId, storeId });
  const hasMoved = async () => {
    const { routes, health } = await admin.regions({ withHealth: true });
    const stores = routes[0]?.region?.peers.map((peer) => peer.storeId) ?? [];
    return health[0]?.fullyReplicated === true && stores.includes(storeId) && !stores.includes(fromStoreId);
  };
  await until(`the move from ${fromStoreId} to ${storeId}`, hasMoved, 60_000);
}

describe("a replica that moves away and back @long", function () {
  this.timeout(240_000);
  const cluster = suiteCluster("moving", 4);

  it("leaves data that are listed, exported and imported, and finds nothing old under its keys", async () => {
    const kv = await cluster.start();
    const { admin } = kv;
    await admin.setClusterConfig({ schedulingPaused: true });
    for (let i = 0; i < 50; i++) await kv.put(`k${i}`, "old");
    await kv.getSequence("s", 7);

    const region = await regionOf(admin);
    const first = region?.peers.map(({ storeId }) => storeId) ?? [];
    const free = (await admin.stores()).find(({ store }) => !first.includes(store?.storeId ?? 0))?.store?.storeId;
    const [away = 0] = first;
    await move(admin, away, free ?? 0);
    interface Kept {
      readonly id: number;
      readonly inFiles: boolean;
      readonly leftMs: number;
    }
    const list = async () => JSON.parse(await cluster.rheactl(["kept", "list", String(away), "-o", "json"])) as Kept[];
    const kept = await until("the kept data", async () => (await list())[0]);
    assert.ok(kept.leftMs > 500_000 && !kept.inFiles, JSON.stringify(kept));

    const { store } = (await admin.stores()).find((info) => info.store?.storeId === away) ?? {};
    const metrics = await metricsOf(store?.statusAddress ?? "");
    assert.match(metrics, /^rhea_store_kept_ranges 1$/m);
    assert.match(metrics, /^rhea_store_kept_bytes [1-9]/m);

    await kv.put("k1", "new");
    await kv.delete("k2");
    await move(admin, free ?? 0, away);
    await admin.addOperation({ kind: "transfer-leader", regionId: region?.regionId ?? 0, storeId: away });
    const values = async () => {
      const found = new Map<string, string>();
      for await (const { key, value } of kv.iterator({})) found.set(key.toString(), value.toString());
      return found;
    };
    const now = await values();
    assert.deepEqual([now.size, now.get("k1"), now.get("k2"), now.get("k3")], [49, "new", undefined, "old"]);

    const [moved] = await list();
    assert.deepEqual([moved?.id, moved?.inFiles], [kept.id, true]);
    const lines = await cluster.rheactl(["kept", "export", String(away), String(kept.id)]);
    assert.equal(lines.trim().split("\n").length, 51, lines);
    await cluster.rheactl(["import", "--if-absent"], lines);
    const after = await values();
    assert.deepEqual([after.size, after.get("k1"), after.get("k2")], [50, "new", "old"]);
    assert.equal((await kv.getSequence("s")).start, 7);
    await cluster.rheactl(["kept", "drop", String(away), String(kept.id)]);
    assert.deepEqual(await list(), []);
  });
});
