import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { withClosers, type Closers } from "@rhea/common";
import { nodeClock, nodeScheduler } from "@rhea/common/env-node";
import { embed, initNode } from "@rhea/embedded";
import { openClientSimulation } from "@rhea/sim";
import { readProcedures } from "@rhea/store/env-node";
import { setBoundary } from "../harness/boundaries.js";
import { HandCluster, freeAddresses } from "../harness/hand-cluster.js";
import { untilReplicated } from "../harness/tls-cluster.js";
import { describeClient, type Backend } from "./client-suite.js";

const timeoutMs = 30_000;
const procedures = [fileURLToPath(new URL("../../examples/procedures", import.meta.url))];

/** A backend in real time, in a folder of its own. */
function real(start: (folder: string, closers: Closers) => Promise<[RheaClient, RheaClient]>): Promise<Backend> {
  return withClosers(async (closers) => {
    const folder = mkdtempSync(join(tmpdir(), "rhea-client-"));
    closers.add(() => rmSync(folder, { recursive: true }));
    const clients = await start(folder, closers);
    return { clients, clock: nodeClock, scheduler: nodeScheduler, run: (work) => work, close: () => closers.close() };
  });
}

describeClient("one embedded node in memory", (splitKeys) =>
  real(async (dbPath, closers) => {
    const storeEngineOptions = {
      storageType: "Memory",
      rocksDBOptions: { dbPath },
      serverAddress: { port: 0 },
    } as const;
    const node = closers.keep(
      await embed({ storeEngineOptions, splitKeys, procedures, logLevel: "error", client: { timeoutMs } }),
    );
    return [node, await connect({ stores: [node.address ?? ""], timeoutMs })];
  }),
);

describeClient("three embedded nodes on LevelDB", (splitKeys) =>
  real(async (dbPath, closers) => {
    const addresses = await freeAddresses(3);
    const cluster = {
      initialServerList: addresses.join(),
      splitKeys,
      procedures,
      insecure: true,
      client: { timeoutMs },
    };
    const nodes: RheaClient[] = [];
    for (const address of addresses) {
      const storeEngineOptions = { rocksDBOptions: { dbPath }, serverAddress: { port: Number(address.split(":")[1]) } };
      await initNode({ ...cluster, storeEngineOptions });
      nodes.push(closers.keep(await embed({ ...cluster, storeEngineOptions, logLevel: "error" })));
    }
    return [nodes[0]!, nodes[1]!];
  }),
);

describeClient("processes with PD", (boundaries) =>
  real(async (folder, closers) => {
    const cluster = closers.keep(new HandCluster(folder, "a", 1));
    cluster.storeFlags = ["--procedures", procedures.join()];
    const kv = await cluster.open();
    await untilReplicated(kv);
    for (const key of boundaries) await setBoundary(kv.admin, key, true);
    // A client that has seen no route yet, so that every case meets the three regions.
    const pd = cluster.pdAddresses;
    return [await connect({ pd, timeoutMs }), await connect({ pd, timeoutMs })];
  }),
);

describeClient("the simulator", async (boundaries) => {
  const { time, connect: newClient } = await openClientSimulation(boundaries, readProcedures(procedures));
  const { clock, scheduler } = time;
  return {
    clients: [newClient(), newClient()],
    clock,
    scheduler,
    run: (work) => time.finish(work),
    close: () => time.settle(),
  };
});
