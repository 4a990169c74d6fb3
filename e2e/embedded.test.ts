/** The programs of embedded/README.md as processes of the built package, and embedded nodes under TLS. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { connect } from "@rhea/client/env-node";
import { withClosers } from "@rhea/common";
import { embed, initNode, type EmbedOptions } from "@rhea/embedded";
import { folderPerTest } from "@rhea/testkit";
import { freeAddresses } from "./harness/hand-cluster.js";
import { blocksOf, prepareFolder } from "./harness/page.js";
import { killAll, launch, run } from "./harness/process.js";
import { CLUSTER_ID, TlsCluster } from "./harness/tls-cluster.js";

// Most blocks with a file name run in embedded-pd.test.ts.
const [ONE_NODE = "", GUIDE = "", INIT = "", HELLO = "", ...UNTESTED] = blocksOf("embedded/README.md")
  .filter(({ file }) => file === "")
  .map(({ code }) => code);
const portOf = (address: string): string => address.split(":")[1] ?? "";

describe("an embedded node", function () {
  this.timeout(120_000);
  afterEach(killAll);
  const at = folderPerTest();

  /** Saves a program that runs in the test's folder, and has its user's files there. */
  function save(code: string): string {
    writeFileSync(at("main.mjs"), prepareFolder(at()) + code);
    return at("main.mjs");
  }

  it("runs alone as the README says, and lets the process end when it is closed", async () => {
    assert.deepEqual(UNTESTED, []);
    const program = save(ONE_NODE);
    for (const count of [0, 1]) {
      const ended = await run(program, [], { timeoutMs: 60_000 });
      assert.deepEqual(ended, { code: 0, out: `run ${count}\nKEY_TOO_LARGE\n`, err: "" });
    }
  });

  it("runs a handler as the README says", async () => {
    const { code } = blocksOf("embedded/README.md").find(({ file }) => file === "handlers.mjs")!;
    const node = launch(save(code), []);
    await node.says(/^tea is 3 after a sale$/m, 60_000);
    assert.equal((await node.stop("SIGINT")).code, 0, node.said());
  });

  it("runs three times from the guide's file, and again on the same folders after a kill @long", async () => {
    const ports = (await freeAddresses(3)).map(portOf);
    const file = GUIDE.replace(/:818(\d)/g, (_, i: string) => `:${ports[Number(i) - 1]}`);
    for (const port of ports) writeFileSync(at(`${port}.yaml`), file.replace("port: 8181", `port: ${port}`));
    for (const port of ports) assert.equal((await run(save(INIT), [`${port}.yaml`])).code, 0);
    const program = save(HELLO);
    for (const [signal, code] of [
      ["SIGKILL", "SIGKILL"],
      ["SIGINT", 0],
    ] as const) {
      const nodes = ports.map((port) => launch(program, [`${port}.yaml`]));
      await Promise.all(nodes.map((node) => node.says(/hello world!!!/, 60_000)));
      for (const node of nodes) assert.equal((await node.stop(signal)).code, code, node.said());
    }
  });

  it("forms a cluster under TLS, and serves only callers with a certificate", async () => {
    const addresses = (await freeAddresses(3)).sort();
    await withClosers(async (closers) => {
      const authority = closers.keep(new TlsCluster());
      const admin = await authority.certificate("admin", "app");
      const nodes = [];
      for (const [i, address] of addresses.entries()) {
        const store = await authority.certificate("store", `store-${i + 1}`);
        const options: EmbedOptions = {
          clusterId: CLUSTER_ID,
          initialServerList: addresses.join(),
          storeEngineOptions: { rocksDBOptions: { dbPath: at() }, serverAddress: { port: Number(portOf(address)) } },
          tls: { ...store, clientCertFile: admin.certFile, clientKeyFile: admin.keyFile },
          failoverRetries: 5,
          logLevel: "error",
        };
        await initNode(options);
        nodes.push(closers.keep(await embed(options)));
      }
      for (const [i, node] of nodes.entries()) assert.equal((await node.getSequence("n")).start, i);
      await assert.rejects(connect({ stores: addresses, timeoutMs: 200 }), { code: "DEADLINE_EXCEEDED" });
      await closers.close();
    });
  });
});
