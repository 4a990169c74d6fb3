/** Tables that are damaged under running processes, without an operator. Runs the built programs. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { folderPerTest } from "@rhea/testkit";
import { zeroSector } from "./harness/damage.js";
import { HandCluster } from "./harness/hand-cluster.js";
import { until } from "./harness/process.js";

describe("a cluster with a zeroed sector @long", function () {
  this.timeout(120_000);
  const at = folderPerTest();
  let cluster: HandCluster;
  afterEach(() => cluster.close());

  it("rebuilds the store in its own process, and stops the PD member as a lost disk", async () => {
    cluster = new HandCluster(at(), "sector", 1);
    const kv = await cluster.open();
    await cluster.write(200);
    const idOf = async () => (await kv.admin.stores()).find(({ store }) => store?.name === "sector-store-0")?.store;
    const before = await idOf();
    // LevelDB writes a table when it opens.
    await cluster.stop(["store-0", "pd-0"], "SIGTERM");
    await cluster.start(["store-0", "pd-0"]);

    zeroSector(join(cluster.dataDirOf("store-0"), "data", "leveldb"));
    await cluster.process("store-0").says(/fails its checksum[^]*starting over/, 60_000);
    await until("it has its replica again, under a new ID", async () => {
      await cluster.checkKeys();
      const storeId = (await idOf())?.storeId;
      const { routes, health } = await kv.admin.regions({ withHealth: true });
      const hasReplica = routes.every(({ region }) => region?.peers.some((peer) => peer.storeId === storeId));
      return storeId !== before?.storeId && hasReplica && health.every(({ fullyReplicated }) => fullyReplicated);
    });

    assert.ok(readdirSync(join(cluster.dataDirOf("store-0"), "data")).includes(`older-${before?.storeId}`));

    zeroSector(join(cluster.dataDirOf("pd-0"), "data"));
    const { code, err } = await cluster.process("pd-0").ended;
    assert.equal(code, 7, err);
    assert.match(err, /DISK_LOST: .*\/data\b.*remove this member/);
  });
});
