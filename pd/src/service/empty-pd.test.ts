import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { FEATURE_LEVEL, PdMethods } from "@rhea/proto";
import { TestNet, VirtualTime } from "@rhea/testkit";
import { DEFAULT_SETTINGS } from "../cluster/index.js";
import { MemberRegistry } from "../members/index.js";
import { MemoryMetadata } from "../testing/memory-metadata.js";
import { createPd, type PdOptions } from "./pd.js";

const [OWN, FORMER] = [{ clusterId: 5 }, { clusterId: 7 }];
const LIMIT = { timeoutMs: 10_000 };
const LOST = { code: "PD_RECORDS_LOST", message: /--initial-state lost --cluster-id 7/ };
const featureLevel = FEATURE_LEVEL;

async function start(more: Partial<PdOptions> = {}) {
  const time = new VirtualTime();
  const pd = createPd({
    ...OWN,
    self: () => ({ memberId: 1, name: "a", address: "a:1", incarnation: 1, uuid: "01", version: "0", featureLevel }),
    registry: new MemberRegistry(silentLogger),
    settings: DEFAULT_SETTINGS,
    clock: time.clock,
    scheduler: time.scheduler,
    logger: silentLogger,
    metadata: new MemoryMetadata(),
    hasRandomId: true,
    ...more,
  });
  const net = new TestNet(time, 0);
  const server = net.of("a").createServer();
  pd.serve(server);
  await server.listen("a:1");
  await time.advance(100);
  const channel = net.of("c").connect("a:1");
  const storeOf = (storeId: number, name: string) => {
    return { storeId, name, address: `${name}:1`, uuid: Buffer.from(name), featureLevel };
  };
  const bootstrap = async (): Promise<void> => {
    const { firstId } = await channel.unary(PdMethods.AllocId, { header: OWN, count: 3 }, LIMIT);
    await channel.unary(PdMethods.PutStore, { header: OWN, store: storeOf(firstId, "new") }, LIMIT);
    const peers = [{ peerId: firstId + 2, storeId: firstId }];
    const region = { regionId: firstId + 1, epoch: { confVer: 1, version: 1 }, peers };
    await channel.unary(PdMethods.Bootstrap, { header: OWN, region }, LIMIT);
  };
  return {
    time,
    bootstrap,
    init: () => time.finish(channel.unary(PdMethods.InitCluster, { header: OWN }, LIMIT)),
    formerStoreCalls: async (hasHistory = true) => {
      const request = { header: FORMER, store: storeOf(2, "old"), hasHistory };
      await assert.rejects(time.finish(channel.unary(PdMethods.PutStore, request, LIMIT)), {
        code: "CLUSTER_MISMATCH",
      });
      await time.advance(100);
    },
    listStores: () => time.finish(channel.unary(PdMethods.GetStores, { header: OWN }, LIMIT)),
    rebuild: () => time.finish(channel.unary(PdMethods.RebuildRecords, { header: OWN, incomplete: true }, LIMIT)),
  };
}

describe("an empty PD that has chosen its own cluster id", () => {
  it("admits no new store before its init, and refuses that once a store with another cluster's data has called", async () => {
    const { time, bootstrap, formerStoreCalls, init } = await start({ init: "await" });
    await assert.rejects(time.finish(bootstrap()), { code: "NOT_BOOTSTRAPPED", message: /rheactl init/ });
    await formerStoreCalls();
    await assert.rejects(init(), LOST);
    await assert.rejects(time.finish(bootstrap()), LOST);
  });

  it("turns clients away from a second cluster once a store of the first comes late", async () => {
    const { time, bootstrap, formerStoreCalls, listStores } = await start();
    await time.finish(bootstrap());
    await formerStoreCalls();
    await assert.rejects(listStores(), LOST);
  });

  it("goes on serving a cluster that is over an hour old", async () => {
    const { time, bootstrap, formerStoreCalls, listStores } = await start();
    await time.finish(bootstrap());
    await time.advance(3_601_000);
    await formerStoreCalls();
    assert.equal((await listStores()).stores.length, 1);
  });

  it("is rebuilt as a new cluster only when those stores have stopped, and then ignores them", async () => {
    const { time, bootstrap, formerStoreCalls, rebuild } = await start({ init: "await" });
    await formerStoreCalls();
    await time.advance(60_000);
    await formerStoreCalls();
    await assert.rejects(rebuild(), { code: "OPERATION_REFUSED", message: LOST.message });
    await time.advance(11_000);
    await rebuild();
    await time.advance(100);
    await formerStoreCalls();
    await time.finish(bootstrap());
  });

  it("bootstraps if its id is configured, it awaits a restore, or the other store has no data", async () => {
    for (const more of [{ hasRandomId: false }, { awaitRestore: true }, undefined]) {
      const { time, bootstrap, formerStoreCalls } = await start(more);
      await formerStoreCalls(more !== undefined);
      await time.finish(bootstrap());
    }
  });
});
