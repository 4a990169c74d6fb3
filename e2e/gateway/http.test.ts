/** The HTTP API of a real cluster, as other languages and tools see it. */
import assert from "node:assert/strict";
import { execFile, spawn, type ChildProcess } from "node:child_process";
import { existsSync } from "node:fs";
import { connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { RheaClient } from "@rhea/client";
import { listenOn } from "@rhea/common/env-node";
import { folderPerSuite } from "@rhea/testkit";
import { setBoundary } from "../harness/boundaries.js";
import { launchGateway } from "../harness/gateway.js";
import { HandCluster } from "../harness/hand-cluster.js";
import { killAll, until } from "../harness/process.js";

const SCHEMATHESIS = process.env["SCHEMATHESIS"] ?? "";
const here = (path: string) => fileURLToPath(new URL(path, import.meta.url));
const exec = promisify(execFile);

type Rows = readonly { readonly key: string; readonly value: string }[];

describe("the HTTP API of a cluster", function () {
  this.timeout(180_000);
  const children: ChildProcess[] = [];
  const folder = folderPerSuite();
  let cluster: HandCluster;
  let pd: string;
  let kv: RheaClient;

  before(async () => {
    cluster = new HandCluster(folder(), "http", 1);
    kv = await cluster.open();
    pd = cluster.pdAddresses.join();
  });
  after(async () => {
    for (const child of children) child.kill();
    await cluster.close();
    await killAll();
  });

  const split = (key: string) => setBoundary(kv.admin, key, true);

  /** Returns the changes of each event that an example has printed so far. */
  function runExample(program: string, ...args: string[]): Rows[] {
    const child = spawn(program, args, { stdio: ["ignore", "pipe", "ignore"], env: { ...process.env, no_proxy: "*" } });
    const events: Rows[] = [];
    children.push(child);
    createInterface(child.stdout).on("line", (line) =>
      events.push((JSON.parse(line) as { changes?: Rows }).changes ?? []),
    );
    return events;
  }

  it("serves the curl example and a paged list through two splits and two killed gateways", async () => {
    let gateway = await launchGateway(pd);
    const balancer = createServer((socket) =>
      pipeline(socket, connect(Number(new URL(gateway.url).port), "127.0.0.1"), socket, () => undefined),
    ).unref();
    const url = `http://${await listenOn(balancer, "127.0.0.1:0", "the load balancer")}`;
    const list = async (query: string) =>
      (await (await fetch(`${gateway.url}/v1/kv?prefix=demo/&limit=1${query}`)).json()) as {
        entries: Rows;
        cursor: string;
      };
    const runTour = async () => {
      await kv.put("demo/visitors", "me");
      const events = runExample("bash", here("../../examples/http/tour.sh"), url);
      await until("the example watches", async () => events.length > 0, 60_000);
      assert.equal(String(await kv.get("demo/visitors")), "me curl");
      return events;
    };
    const events = await runTour();
    const written: string[] = [];
    const write = async () => {
      const value = String(written.length);
      await kv.atomic().put("demo/a", value).put("demo/t", value).commit();
      written.push(value);
    };
    const valuesOf = (rows: Rows, wanted: string) => rows.filter(({ key }) => key === wanted).map(({ value }) => value);
    for (const splitKey of ["demo/m", "demo/c"]) {
      await write();
      const first = await list("");
      await Promise.all([split(splitKey), write()]);
      await Promise.all([gateway.stop("SIGKILL"), write()]);
      await write();
      gateway = await launchGateway(pd);
      assert.deepEqual(valuesOf((await list(`&cursor=${first.cursor}`)).entries, "demo/t"), [first.entries[0]?.value]);
      await until("the example has caught up", async () => valuesOf(events.flat(), "demo/a").includes(written.at(-1)!));
      assert.deepEqual(valuesOf(events.flat(), "demo/a"), written);
      for (const rows of events) assert.deepEqual(valuesOf(rows, "demo/a"), valuesOf(rows, "demo/t"));
    }
    await runTour();
    assert.equal((await gateway.stop("SIGTERM")).code, 0);
    balancer.close();
  });

  it("tells an unknown outcome from a request that changed nothing", async () => {
    const { url } = await launchGateway(pd, "--timeout-ms", "500");
    const send = async (method: string) => {
      const response = await fetch(`${url}/v1/kv/outcome`, { method });
      return [
        response.status,
        response.headers.get("retry-after"),
        /"maybeApplied":(\w+)/.exec(await response.text())?.[1],
      ];
    };
    const stores = cluster.part("store").map((name) => cluster.process(name));
    const untilServed = () => until("a write succeeds", async () => (await send("PUT"))[0] === 204);
    await untilServed();
    for (const store of stores) store.kill("SIGSTOP");
    try {
      assert.deepEqual(await send("PUT"), [504, null, "true"]);
      assert.deepEqual(await send("GET"), [503, "1", "false"]);
    } finally {
      for (const store of stores) store.kill("SIGCONT");
    }
    await untilServed();
  });

  it("gives schemathesis no 5xx and no mismatch (needs schemathesis) @long", async function () {
    this.timeout(600_000);
    if (!existsSync(SCHEMATHESIS)) this.skip();
    const { url } = await launchGateway(pd);
    const seed = process.env["SEED"] ?? process.env["DEFAULT_SEED"] ?? "1";
    const flags = ["--checks", "all", "--max-examples", "25", "--seed", seed];
    const args = ["--config-file", here("schemathesis.toml"), "run", `${url}/openapi.json`, ...flags];
    await exec(SCHEMATHESIS, args, { cwd: folder() }).catch((error: unknown) =>
      assert.fail(`${String(error)}${(error as { stdout: string }).stdout}`),
    );
  });
});
