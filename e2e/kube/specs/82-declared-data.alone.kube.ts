/**
 * A team declares keys from its own namespace. Readers see whole generations only, even while the operator is killed.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import type { RheaClient } from "@rhea/client";
import type { RheaDataStatus } from "@rhea/operator";
import { folderPerTest } from "@rhea/testkit";
import { inClone } from "../../harness/page.js";
import {
  crashOperator,
  etcdEnableAuth,
  etcdGet,
  etcdPut,
  keyspaceFiles,
  mustRun,
  note,
  sleep,
  timed,
  until,
  useLane,
  type KubeObject,
} from "../harness/index.js";

const NAMES = ["a", "m", "z"];

describe("declared data", () => {
  const lane = useLane({ operator: true });
  const team = useLane();
  const demo = lane.rheaCluster("demo");
  const folder = folderPerTest();
  let kv: RheaClient;

  const object = (kind: string, name: string, spec: object) => ({
    apiVersion: "rheakv.io/v1alpha1",
    kind,
    metadata: { name, namespace: team.namespace },
    spec: { clusterName: "demo", clusterNamespace: lane.namespace, ...spec },
  });
  const data = (name: string, spec: object) => object("RheaData", name, { prefix: `billing/${name}/`, ...spec });
  const get = (name: string) => team.get<KubeObject & { status: RheaDataStatus }>("RheaData", name);
  const applied = (name: string) =>
    until(
      `${name} is applied`,
      () => get(name).then((found) => found?.status.appliedGeneration === found?.metadata.generation),
      60_000,
      {
        describe: async () => JSON.stringify((await get(name))?.status),
      },
    );
  const declare = (version: number) =>
    team.apply(data("spread", { data: Object.fromEntries(NAMES.map((name) => [name, String(version)])) }));

  it("an object waits for its cluster", async () => {
    await declare(1);
    await demo.apply({
      pd: { replicas: 1, storage: { size: "1Gi" } },
      stores: { replicas: 3, storage: { size: "1Gi" } },
      regions: { merge: { limit: 0 } },
      etcd: { enabled: true, allowedNamespaces: [team.namespace] },
      dataGrants: [{ namespace: team.namespace, prefix: "billing/" }],
    });
    await demo.untilReady(180_000);
    await team.apply(object("RheaKeyspace", "orders", {}));
    await applied("spread");
    kv = await demo.connect({ timeoutMs: 30_000 });
    assert.equal(String(await kv.get("billing/spread/a")), "1");
  });

  it("a reader of three regions sees no mix and no older generation while the operator is killed three times", async () => {
    const admin = await demo.admin();
    const keys = NAMES.map((name) => `billing/spread/${name}`);
    const isSplit = async () => {
      const regions = (await admin.regions()).routes.flatMap(({ region }) => region ?? []);
      const holders = keys.map(
        (key) => regions.findLast(({ startKey }) => Buffer.compare(startKey, Buffer.from(key)) <= 0)?.regionId ?? 0,
      );
      if (new Set(holders).size === keys.length) return true;
      await admin.addOperation({ kind: "split", regionId: holders[0] ?? 0, splitKey: keys.slice(1) });
      return false;
    };
    await until("each key has its own region", isSplit, 30_000);

    const stop = new AbortController();
    const seen: number[] = [];
    const read = async () => {
      while (!stop.signal.aborted) {
        const { values } = await keys.reduce((transaction, key) => transaction.get(key), kv.atomic()).commit();
        const version = Number(values[0]);
        assert.deepEqual(values.map(Number), [version, version, version]);
        assert.ok(version >= (seen.at(-1) ?? 1), `${version} follows ${seen.at(-1) ?? 1}`);
        seen.push(version);
      }
    };
    let version = 1;
    const write = async () => {
      while (!stop.signal.aborted) await Promise.all([declare(++version), sleep(100)]);
    };
    const progress = () => {
      const wanted = version + 10;
      return until("newer generations are applied", async () => (seen.at(-1) ?? 0) >= wanted, 90_000);
    };
    const kill = async () => {
      for (let kills = 0; kills < 3; kills++) await progress().then(crashOperator);
      await progress();
    };
    await Promise.all([read(), write(), kill()].map((task) => task.finally(() => stop.abort())));
    await applied("spread");
    assert.deepEqual((await kv.multiGet(keys)).map(Number), [version, version, version]);
    note("atomic reads of declared keys", `${seen.length}, of ${new Set(seen).size} generations`);
  });

  it("drift is corrected and shown in the status", async () => {
    const key = "billing/spread/m";
    await kv.delete(key);
    const { seconds } = await timed(() => until("it is restored", () => kv.get(key), 30_000, { everyMs: 50 }));
    note("drift corrected after", `${seconds} s`);
    const drift = await until("the status has it", async () => (await get("spread"))?.status.lastDrift, 30_000);
    assert.deepEqual([drift.keys, drift.corrected], [[key], true]);
  });

  it("a keyspace with auth on gets keys from rheactl, and the operator takes them over", async () => {
    const files = await keyspaceFiles(team, "orders");
    await etcdEnableAuth(files);
    for (const [name, text] of Object.entries(files)) writeFileSync(folder(name), text);
    const input = JSON.stringify(data("etcd", { keyspaceName: "orders", data: { old: "1" } }));
    const run = (program: string, ...args: string[]) =>
      mustRun(
        process.execPath,
        [inClone(`cli/dist/bin/${program}.js`), ...args, "-f", "-", "--keyspace-dir", folder()],
        { input },
      );
    assert.match(await run("kubectl-rhea", "-n", lane.namespace, "ctl", "demo", "diff"), /\+ billing\/etcd\/old: 1/);
    assert.match(await run("rheactl", "apply"), /1 created/);
    await team.apply({
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: "db" },
      stringData: { password: "hunter2" },
    });
    await team.apply(
      data("etcd", { keyspaceName: "orders", sources: [{ secretRef: { name: "db" } }], deletionPolicy: "Delete" }),
    );
    await applied("etcd");
    assert.deepEqual(await etcdGet(files, "billing/etcd/old"), []);
    const key = "billing/etcd/password";
    await etcdPut(files, key, "x");
    const { seconds } = await timed(() =>
      until("it is restored", async () => (await etcdGet(files, key))[0] === "hunter2", 30_000),
    );
    note("drift in a keyspace corrected after", `${seconds} s`);
    await team.remove("RheaData", "etcd", { waitMs: 30_000 });
    assert.deepEqual(await etcdGet(files, key), []);
  });

  for (const cascade of ["background", "foreground"]) {
    it(`an object that is deleted with its keyspace, in the ${cascade}, still deletes its keys`, async () => {
      await team.apply(data("pruned", { keyspaceName: "orders", data: { a: "1" }, deletionPolicy: "Delete" }));
      await applied("pruned");
      await team.kubectl(["delete", `--cascade=${cascade}`, "rheakeyspace/orders", "rheadata/pruned"]);
      await team.apply(object("RheaKeyspace", "orders", {}));
      assert.deepEqual(await etcdGet(await keyspaceFiles(team, "orders"), "billing/pruned/a"), []);
    });
  }
});
