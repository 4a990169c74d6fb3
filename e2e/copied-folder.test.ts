/**
 * A data directory that is copied while its cluster runs, moved, and copied while it is stopped: original and copy
 * never touch each other.
 */
import assert from "node:assert/strict";
import { cpSync, renameSync, writeFileSync } from "node:fs";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { startLocalCluster, type LocalCluster } from "@rhea/operator/env-node";
import { folderPerSuite } from "@rhea/testkit";
import { copyAtOneMoment, isAlive, PROGRAMS, run } from "./harness/process.js";

const KEYS = 30;

describe("a copied data directory @long", function () {
  this.timeout(480_000);
  const at = folderPerSuite();
  const file = () => at("cluster.yaml");
  const clusters = new Set<LocalCluster>();
  const clients = new Set<RheaClient>();

  const start = async (name: string, place?: "moved" | "copied"): Promise<LocalCluster> => {
    const cluster = await startLocalCluster({ dataDir: at(name), source: { file: file() }, ports: "free", place });
    clusters.add(cluster);
    await cluster.ready(90_000);
    return cluster;
  };
  const connectTo = async (cluster: LocalCluster): Promise<RheaClient> => {
    const client = await connect({ pd: cluster.status().pd, timeoutMs: 20_000 });
    clients.add(client);
    return client;
  };
  const stop = async (cluster: LocalCluster): Promise<void> => {
    await cluster.stop();
    clusters.delete(cluster);
  };
  const pidsOf = (cluster: LocalCluster) =>
    cluster.status().processes.map(({ pid }) => pid ?? assert.fail("a process is down"));
  const local = (name: string, ...options: string[]) =>
    run(PROGRAMS.start, [file(), "--data-dir", at(name), ...options]);
  /** Who wrote last, and how many keys are there. */
  const contentOf = async (client: RheaClient): Promise<string> => {
    let count = 0;
    for await (const _ of client.iterator({ start: "key/", end: "key0" })) count++;
    return `${(await client.get("owner"))?.toString() ?? "-"}, ${count} keys`;
  };

  before(() => {
    writeFileSync(
      file(),
      "apiVersion: rheakv.io/v1alpha1\nkind: RheaCluster\nmetadata: { name: demo }\nspec: { stores: { replicas: 3 } }\n",
    );
  });
  after(async () => {
    await Promise.all([...clients].map((client) => client.close()));
    await Promise.all([...clusters].map((cluster) => cluster.stop()));
  });

  it("is refused until somebody says what it is, and becomes a cluster of its own beside the original", async () => {
    const original = await start("original");
    const client = await connectTo(original);
    for (let i = 0; i < KEYS; i++) await client.put(`key/${i}`, "x");
    await client.put("owner", "original");
    const pids = pidsOf(original);
    copyAtOneMoment(at("original"), at("copy"), (signal) => {
      for (const pid of pids) process.kill(pid, signal);
    });

    const refused = await local("copy", "--once");
    assert.notEqual(refused.code, 0);
    assert.match(refused.err, /still there, so this is a copy.*--copied/);
    assert.match((await local("copy", "--stop")).out, /nothing is running/);
    cpSync(at("copy"), at("second"), { recursive: true });
    assert.equal((await local("second", "--reset", "--yes")).code, 0);
    assert.deepEqual(pidsOf(original), pids);
    assert.ok(pids.every(isAlive));

    const copy = await start("copy", "copied");
    const other = await connectTo(copy);
    assert.equal(await contentOf(other), `original, ${KEYS} keys`);
    await other.put("owner", "copy");
    await other.put("key/more", "x");
    assert.equal(await contentOf(client), `original, ${KEYS} keys`);

    // The original is away, moves, and what was its address belongs to the copy's copy: each client stays with its own.
    await stop(original);
    await stop(copy);
    renameSync(at("original"), at("moved"));
    assert.match((await local("moved", "--once")).err, /--moved resumes it.*--copied/);
    cpSync(at("moved"), at("early"), { recursive: true });
    const early = await start("early", "copied");
    assert.deepEqual(early.status().pd, original.status().pd, "it has the original's ports");
    await (await connectTo(early)).put("owner", "early");
    await assert.rejects(client.get("owner", { timeoutMs: 1_500 }));
    await stop(early);
    const moved = await start("moved", "moved");
    assert.equal(await contentOf(client), `original, ${KEYS} keys`);
    const again = await start("copy");
    assert.equal(await contentOf(await connectTo(again)), `copy, ${KEYS + 1} keys`);
    for (const cluster of [moved, again]) {
      const { stores } = cluster.status().cluster;
      assert.deepEqual(
        stores.map(({ name, state }) => `${name} ${state}`).sort(),
        [0, 1, 2].map((i) => `demo-store-${i} Up`),
      );
    }
  });
});
