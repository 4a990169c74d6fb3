/** `examples/cache` as three processes. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { freeAddresses } from "./harness/hand-cluster.js";
import { prepareFolder } from "./harness/page.js";
import { killAll, launch, until } from "./harness/process.js";

const WAIT_MS = 60_000;
const EXAMPLE = readFileSync(new URL("../examples/cache/node.mjs", import.meta.url), "utf8");

describe("examples/cache @long", function () {
  this.timeout(240_000);
  afterEach(killAll);
  const at = folderPerTest();

  it("refreshes the caches of three nodes, through a kill of the leader", async () => {
    writeFileSync(at("node.mjs"), prepareFolder(at()) + EXAMPLE);
    const addresses = await freeAddresses(3);
    for (const address of addresses)
      assert.equal((await launch(at("node.mjs"), [address.split(":")[1]!, "init", addresses.join()]).ended).code, 0);
    const start = async (address: string) => {
      const running = launch(at("node.mjs"), [address.split(":")[1]!, "0", addresses.join()]);
      const [, port] = await running.says(/serves on port (\d+)/, WAIT_MS);
      const call = (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${port}${path}`, init);
      return { ...running, address, call, read: async (path: string) => (await call(path)).text() };
    };
    type Node = Awaited<ReturnType<typeof start>>;
    const setPrice = (node: Node, body: string) =>
      until("the price is set", async () => (await node.call("/prices/tea", { method: "PUT", body })).ok, WAIT_MS);
    const expectPrice = async (nodes: Node[], price: string) => {
      for (const node of nodes) {
        await node.says(new RegExp(`refreshed prices/tea: ${price}`), WAIT_MS);
        assert.equal(await node.read("/prices/tea"), price);
      }
    };

    const nodes = await Promise.all(addresses.map(start));
    await setPrice(nodes[0]!, "3");
    await expectPrice(nodes, "3");

    const leader = await until("a node leads", async () => {
      const metrics = await Promise.all(nodes.map((node) => node.read("/metrics")));
      return nodes[metrics.findIndex((text) => /^rhea_store_leaders 1$/m.test(text))];
    });
    await leader.stop("SIGKILL");
    const survivors = nodes.filter((node) => node !== leader);
    await setPrice(survivors[0]!, "4");
    await expectPrice(survivors, "4");

    const restarted = await start(leader.address);
    await expectPrice([restarted], "4");
    await setPrice(restarted, "5");
    await expectPrice([restarted, ...survivors], "5");
    assert.equal((await restarted.call("/readyz")).status, 200);
    for (const node of [restarted, ...survivors]) assert.equal((await node.stop("SIGINT")).code, 0, node.said());
  });
});
