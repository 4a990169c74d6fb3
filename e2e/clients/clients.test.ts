/** One list of scenarios for the Go client and both Python clients, on a real cluster. */
import assert from "node:assert/strict";
import type { RheaClient } from "@rhea/client";
import { folderPerSuite } from "@rhea/testkit";
import { setBoundary } from "../harness/boundaries.js";
import { PYTHON, go, hasClientTools, installPythonClient, output } from "../harness/clients.js";
import { launchGateway } from "../harness/gateway.js";
import { HandCluster } from "../harness/hand-cluster.js";
import { inClone } from "../harness/page.js";
import { killAll } from "../harness/process.js";
import { Driver, WAIT_MS, type WatchEvent } from "./driver.js";
import { FaultyProxy } from "./faulty-proxy.js";
import { runGoReadme, runPythonReadme } from "./readmes.js";
import { eventually, type Scene } from "./scenario.js";
import { CREDENTIAL_SCENARIOS } from "./scenarios/credentials.js";
import { KEY_SCENARIOS } from "./scenarios/keys.js";
import { LEASE_SCENARIOS } from "./scenarios/leases.js";
import { RETRY_SCENARIOS } from "./scenarios/retries.js";
import { WATCH_SCENARIOS, changesOf } from "./scenarios/watches.js";

const SCENARIOS = {
  ...KEY_SCENARIOS,
  ...RETRY_SCENARIOS,
  ...WATCH_SCENARIOS,
  ...LEASE_SCENARIOS,
  ...CREDENTIAL_SCENARIOS,
};

describe("the Go and Python clients (need Go and .ci/install python-client)", function () {
  this.timeout(600_000);
  const folder = folderPerSuite();
  const cleanups: (() => void)[] = [];
  let cluster: HandCluster | undefined;
  let kv: RheaClient;
  let gateways: Awaited<ReturnType<typeof launchGateway>>[];
  let env: NodeJS.ProcessEnv;
  let scenes = 0;

  const newGateway = () => launchGateway(cluster!.pdAddresses.join());

  before(async function () {
    if (!hasClientTools()) this.skip();
    cluster = new HandCluster(folder(), "clients", 1);
    cluster.storeFlags = ["--changelog.max-bytes", "2Mi"];
    [kv, env] = await Promise.all([
      cluster.open(),
      installPythonClient(folder()),
      go(["build", "-o", folder("driver"), "."], inClone("e2e/clients/driver")),
    ]);
    // The keys of the scenarios are in another region than the results of their writes.
    await setBoundary(kv.admin, "scene/", true);
    gateways = await Promise.all([newGateway(), newGateway()]);
  });
  afterEach(() => {
    for (const cleanup of cleanups.splice(0)) cleanup();
  });
  after(async () => {
    await cluster?.close();
    await killAll();
  });

  async function proxyTo(gateway: number): Promise<FaultyProxy> {
    const proxy = await new FaultyProxy(() => gateways[gateway]!.url).listen();
    cleanups.push(() => proxy.close());
    return proxy;
  }

  /** Runs it for all clients at once, because most of its time is spent waiting. */
  async function withEachClient(scenario: (scene: Scene) => Promise<void>): Promise<void> {
    const python = [PYTHON, inClone("e2e/clients/driver/main.py")];
    const commands = { go: [folder("driver")], blocking: [...python, "blocking"], asyncio: [...python, "asyncio"] };
    const runs = Object.entries(commands).map(async ([name, command]) => {
      const [id, proxy] = [++scenes, await proxyTo(0)];
      const connect = (urls: readonly string[], credentialsDir = "") => {
        const driver = new Driver([...command, credentialsDir, ...urls], env);
        cleanups.push(() => driver.signal("SIGKILL"));
        return driver;
      };
      const [client, prefix, gatewayUrl] = [connect([proxy.url]), `scene/${id}/`, gateways[0]!.url];
      try {
        await scenario({ client, proxy, connect, gatewayUrl, kv, prefix, key: `${prefix}k`, folder: folder(`${id}`) });
        assert.doesNotMatch(client.errors, /Traceback|Warning|never retrieved/);
      } catch (error) {
        throw new Error(`${name}: ${(error as Error).stack}\n${client.errors}`, { cause: error });
      }
    });
    // All must end, because a client that went on would disturb the next test.
    await Promise.allSettled(runs);
    await Promise.all(runs);
  }

  for (const [title, scenario] of Object.entries(SCENARIOS)) it(title, () => withEachClient(scenario));

  async function killLeaderOf(key: string): Promise<void> {
    const leader = await eventually("the region has a leader", async () => {
      const [{ routes }, stores] = [await kv.admin.regions(), await kv.admin.stores()];
      const route = routes.findLast(({ region }) => Buffer.from(region?.startKey ?? []).toString() <= key);
      return stores.find(({ store }) => store?.storeId === route?.leader?.storeId)?.store?.name.replace("clients-", "");
    });
    await cluster!.stop([leader], "SIGKILL");
    await cluster!.start([leader]);
  }

  async function killGateway(index: number): Promise<void> {
    await gateways[index]!.stop("SIGKILL");
    gateways[index] = await newGateway();
  }

  /** Drops every 20th response to a write, cuts watches, and kills gateways and leaders. */
  async function countThroughFaults(increments: number, { removesKeys = false } = {}): Promise<void> {
    const faults = [
      () => killGateway(0),
      () => killLeaderOf("scene/"),
      () => killGateway(1),
      () => Promise.all([killLeaderOf(""), killGateway(0)]),
    ];
    // The first client to get there starts a fault, and no client passes the next one until it is over.
    const started: Promise<unknown>[] = [];
    const reach = async (index: number) => {
      await started[index - 1];
      started[index] ??= faults[index]?.() ?? Promise.resolve();
    };
    await withEachClient(async ({ connect, proxy, key }) => {
      const proxies = [proxy, await proxyTo(1)];
      let [writes, watches] = [0, 0];
      for (const each of proxies)
        each.fault = ({ method, headers, url = "" }) => {
          if (removesKeys) delete headers["idempotency-key"];
          if (url.startsWith("/v1/watch")) return ++watches % 10 === 0 ? undefined : "cut stream";
          return method === "PUT" && ++writes % 20 === 0 ? "drop response" : undefined;
        };
      const client = connect(proxies.map(({ url }) => url));
      const watch = client.start<WatchEvent>("watch", { key });
      await watch.event(0);
      for (let done = 0; done < increments; done++) {
        if (done > 0 && done % (increments / 5) === 0) await reach(done / (increments / 5) - 1);
        await client.call("increment", { key, timeoutMs: WAIT_MS });
      }
      assert.equal(String(await kv.get(key)), String(increments), "the count is wrong");
      await kv.put(key, "end");
      const values = (await changesOf(watch, increments + 1)).map(({ value }) => value);
      assert.deepEqual(values, [...Array.from({ length: increments }, (_, i) => String(i + 1)), "end"]);
    }).finally(() => Promise.all(started));
  }

  it("counts to 150 through faults, and watches each step once", () => countThroughFaults(150));

  it("counts to 1,000 through faults, and watches each step once @long", () => countThroughFaults(1_000));

  it("miscounts through the same faults without the Idempotency-Key @long", () =>
    assert.rejects(countThroughFaults(150, { removesKeys: true }), /the count is wrong/));

  it("installs the Go module from a Git URL, and runs its README", () => runGoReadme(folder("go"), gateways[0]!.url));

  it("runs the README of the installed wheel", () => runPythonReadme(folder(), env, gateways[0]!.url));

  it("passes the clients' own tests", async () => {
    const seed = { SEED: process.env["SEED"] ?? process.env["DEFAULT_SEED"] ?? "1" };
    assert.match(await go(["test", "-vet=off", "-count=1", "."], inClone("clients/go"), seed), /^ok/);
    const tests = [PYTHON, "-B", "-m", "unittest", "discover", inClone("clients/python/tests")];
    await output(tests, folder(), { ...env, ...seed, RHEA_URL: gateways[0]!.url });
  });
});
