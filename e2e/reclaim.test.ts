/** Asking a store for the space of rows that are too few for it to reclaim by itself. Runs the built programs. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { suiteCluster } from "./harness/local-cluster.js";
import { until } from "./harness/process.js";

const VALUE_BYTES = 512 << 10;

describe("a requested reclaim", function () {
  this.timeout(120_000);
  const cluster = suiteCluster("reclaim", 1, { regions: { replicas: 1 } });

  it("frees native keys after rheactl reclaim, and a keyspace's revisions after defrag", async () => {
    const kv = await cluster.start();
    const { processes = [] } = cluster.running?.status() ?? {};
    const { statusAddress, etcdAddress } = processes.find(({ role }) => role === "store") ?? assert.fail();
    const metric = async (name: string) => {
      const text = await (await fetch(`http://${statusAddress}/metrics`)).text();
      return Number(new RegExp(`^rhea_store_engine_${name} (.+)$`, "m").exec(text)?.[1]);
    };
    const etcd = (path: string, body = {}) =>
      until(path, async () => {
        const response = await fetch(`http://${etcdAddress}/v3/${path}`, {
          method: "POST",
          body: JSON.stringify(body),
        });
        return ((await response.json()) as { header?: { revision: string } }).header;
      });
    const stored = () => until("the value is stored", async () => (await metric("used_bytes")) > VALUE_BYTES);
    const isFreed = async () => (await metric("used_bytes")) < VALUE_BYTES / 4;

    await kv.put("k", randomBytes(VALUE_BYTES));
    await stored();
    await kv.delete("k");
    const out = await cluster.rheactl(["reclaim"]);
    assert.match(out, /^STORE +BEFORE +AFTER\nreclaim-store-0 /);
    assert.ok(await isFreed(), out);

    await etcd("kv/put", { key: "aw==", value: randomBytes(VALUE_BYTES).toString("base64") });
    await stored();
    const { revision } = await etcd("kv/put", { key: "aw==" });
    await etcd("kv/compaction", { revision, physical: true });
    await etcd("maintenance/defragment");
    await until("the revision is freed", isFreed, 60_000);
    assert.ok((await metric("reclaims_total")) >= 2 && (await metric("live_bytes")) > 0);
  });
});
