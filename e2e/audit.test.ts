/** The audit log of real processes under TLS, on their standard output. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { request, type RequestOptions } from "node:https";
import type { RheaClient } from "@rhea/client";
import { folderPerSuite } from "@rhea/testkit";
import { setBoundary } from "./harness/boundaries.js";
import { metricsOf } from "./harness/probes.js";
import { until, rheactlOutput } from "./harness/process.js";
import { newTenantCa } from "./harness/tenant-ca.js";
import { PD, STORES, TlsCluster } from "./harness/tls-cluster.js";

const SECRET = "s3cr3t";
const DENIED = { code: "PERMISSION_DENIED" };
/** By default, a client resends a call to a store that pauses for a second, and both attempts get a line. */
const PATIENT = { attemptTimeoutMs: 20_000 };
const PROCEDURE = `export const name = "set";
export const version = 1;
export function run([key], args) {
  if (key.get() === args) throw new Error(args);
  key.put(args);
}`;

interface Line extends Record<"api" | "user" | "address" | "operation" | "outcome", string> {
  readonly claimedUser?: string;
  readonly keyspace?: string;
  readonly keys?: string[];
  readonly ranges?: { start: string; end: string }[];
}

const briefly = ({ operation, keys = [], ranges = [], outcome }: Line): string =>
  [operation, ...keys, ...ranges.map(({ start, end }) => `${start}..${end}`), outcome].join(" ");

/** Resolves with the status of an etcd put, or undefined if the connection fails. */
function postPut(url: string, tls: RequestOptions): Promise<number | undefined> {
  return new Promise((resolve) => {
    request(`${url}/v3/kv/put`, { method: "POST", agent: false, ...tls }, (reply) => resolve(reply.resume().statusCode))
      .on("error", () => resolve(undefined))
      .end(JSON.stringify({ key: btoa("k"), value: btoa(SECRET) }));
  });
}

describe("the audit log of a cluster", function () {
  this.timeout(150_000);
  const folder = folderPerSuite();
  let cluster: TlsCluster;
  let root: RheaClient;
  let ca: Buffer;

  function lines(): Line[] {
    const texts = [...cluster.processes.values()].flatMap(
      (running) => running.said().match(/^\{"log":"audit".*\n/gm) ?? [],
    );
    assert.doesNotMatch(texts.join(""), new RegExp(`${SECRET}|${btoa(SECRET)}`));
    // A change of leader can add an attempt with an unknown outcome.
    return texts.map((text) => JSON.parse(text) as Line).filter(({ outcome }) => outcome !== "unknown");
  }

  async function expectLines(matches: (line: Line) => boolean, expected: string[]): Promise<void> {
    await until("the lines are written", async () => lines().filter(matches).length >= expected.length);
    assert.deepEqual(lines().filter(matches).map(briefly).sort(), expected.sort());
    for (const { address } of lines().filter(matches)) assert.match(address, /^127\.0\.0\.1\b/);
  }

  before(async () => {
    writeFileSync(folder("set.mjs"), PROCEDURE);
    cluster = new TlsCluster([], ["--audit.enabled", "--etcd.address", "127.0.0.1:0", "--procedures", folder()]);
    cluster.flags[PD] = ["--audit.enabled"];
    root = await cluster.open();
    ca = readFileSync((await cluster.certificate("client", "any")).caFile);
    const list = ["ada", "eve"].map((name) => ({ name, grants: [{ prefix: `${name}/`, access: "write" }] }));
    await root.admin.setClusterConfig({ users: { list } });
    await cluster.untilKnown("eve");
  });
  after(() => cluster.close());

  it("has one line for each write, also across regions and with a stale route", async () => {
    const ada = await cluster.connect("client", "ada", PATIENT);
    await ada.put("ada/a", SECRET);
    await setBoundary(root.admin, "ada/m", true);
    await ada.putIfAbsent("ada/a", SECRET);
    await ada.atomic().put("ada/b", SECRET).get("ada/c").delete("ada/z").commit();
    await ada.atomic().check("ada/a", { version: null }).put("ada/y", SECRET).commit();
    await ada.atomic().get("ada/a").get("ada/z").commit();
    await ada.scan({ prefix: "ada/" });
    const set = () => ada.execute({ name: "set", version: 1, keys: ["ada/d", "ada/x"], args: SECRET });
    await set();
    await assert.rejects(set(), new RegExp(SECRET));
    await ada.invoke({ name: "refresh", key: "ada/d", args: SECRET });
    await assert.rejects(ada.invoke({ name: "refresh", key: "root/d" }), { code: "PERMISSION_DENIED" });
    await ada.deleteRange("ada/a", "ada/c");
    await expectLines(
      ({ user }) => user === "ada",
      [
        "put ada/a ok",
        "put_if_absent ada/a condition_failed",
        "transaction ada/b ada/z ok",
        "transaction ada/y condition_failed",
        "execute ada/d ada/x ok",
        "execute ada/d ada/x failed",
        "invoke ada/d ok",
        "invoke root/d denied",
        "delete_range ada/a..ada/c ok",
      ],
    );
  });

  it("has exports and backups", async () => {
    await root.put("bulk/1", SECRET);
    const runAs = async (user: string, line: string) =>
      rheactlOutput(cluster.rheactlArgs(await cluster.certificate("admin", user), line));
    await runAs("exporter", "export --prefix bulk/");
    await expectLines(({ user }) => user === "exporter", ["scan bulk/..bulk0 ok"]);
    await runAs("agent", `backup run --once --to ${cluster.dataDir("backup")}`);
    const line = await until("the backup has a line", async () => lines().find(({ user }) => user === "agent"));
    assert.equal(briefly(line), "Backup/Read ok");
  });

  it("has refused reads, writes and administrative calls, and nothing internal", async () => {
    const eve = await cluster.connect("client", "eve", PATIENT);
    await assert.rejects(eve.get("ada/a"), DENIED);
    await assert.rejects(eve.scan({ prefix: "bob/" }), DENIED);
    await assert.rejects(eve.put("ada/a", SECRET), DENIED);
    await assert.rejects(eve.admin.setClusterConfig({ replicas: 1 }), DENIED);
    await expectLines(
      ({ user }) => user === "eve",
      ["get ada/a denied", "scan bob/..bob0 denied", "put ada/a denied", "Pd/SetClusterConfig denied"],
    );
    await expectLines(
      ({ user, operation }) => user === "root" && operation.includes("Cluster"),
      ["Pd/SetClusterConfig ok"],
    );
    await expectLines(({ user }) => [PD, ...STORES].includes(user), []);
    const metrics = await metricsOf(cluster.address(PD, "status"));
    assert.match(metrics, /^rhea_pd_audit_lines_total [1-9][^]*^rhea_pd_audit_dropped_lines_total 0$/m);
  });

  it("has each etcd call once, whichever store takes it, and refused certificates", async () => {
    const [own, foreign] = [await newTenantCa("team", "app"), await newTenantCa("team", "mallory")];
    await root.admin.keyspaces.create("team", { settings: { clientCas: own.clientCas } }, { timeoutMs: 60_000 });
    const urls = (await root.admin.stores()).map(({ store }) => store?.etcdUrl ?? "");
    for (const url of urls) assert.equal(await postPut(url, { ca, ...own.client }), 200);
    assert.equal(await postPut(urls[0] ?? "", { ca, ...foreign.client }), 403);
    await expectLines(
      ({ user, keyspace }) => user === "app" && keyspace === "team",
      urls.map(() => "KV/Put k ok"),
    );
    await expectLines(({ claimedUser }) => claimedUser === "mallory", ["connect denied"]);
    for (const tls of [{}, foreign.client]) await postPut(`https://${cluster.address(PD)}`, { ca, ...tls });
    await expectLines(
      ({ api, operation }) => api === "native" && operation === "connect",
      ["connect denied", "connect denied"],
    );
    const metrics = await metricsOf(cluster.address("store-0", "status"));
    assert.match(metrics, /^rhea_store_audit_lines_total [1-9]/m);
  });
});
