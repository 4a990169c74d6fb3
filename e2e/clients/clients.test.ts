/** One list of scenarios for the Go and Java clients and both Python clients, on a real cluster. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { RheaClient } from "@rhea/client";
import { folderPerSuite } from "@rhea/testkit";
import { setBoundary } from "../harness/boundaries.js";
import { PYTHON, go, hasClientTools, installPythonClient, output } from "../harness/clients.js";
import { launchGateway } from "../harness/gateway.js";
import { HandCluster } from "../harness/hand-cluster.js";
import { buildJava, hasJavaTools } from "../harness/java.js";
import { inClone } from "../harness/page.js";
import { killAll } from "../harness/process.js";
import { Driver, WAIT_MS, type WatchEvent } from "./driver.js";
import { FaultyProxy } from "./faulty-proxy.js";
import { JavaHost } from "./java-host.js";
import { runJavaReadme } from "./java-readme.js";
import { runGoReadme, runPythonReadme } from "./readmes.js";
import { eventually, type Scene } from "./scenario.js";
import { CACHE_SCENARIOS } from "./scenarios/caches.js";
import { CREDENTIAL_SCENARIOS } from "./scenarios/credentials.js";
import { HISTORY_SCENARIOS } from "./scenarios/history.js";
import { KEY_SCENARIOS } from "./scenarios/keys.js";
import { LEASE_SCENARIOS } from "./scenarios/leases.js";
import { PAGE_SCENARIOS } from "./scenarios/pages.js";
import { RETRY_SCENARIOS } from "./scenarios/retries.js";
import { WATCH_SCENARIOS, changesOf } from "./scenarios/watches.js";

const SCENARIOS = {
  ...KEY_SCENARIOS,
  ...PAGE_SCENARIOS,
  ...HISTORY_SCENARIOS,
  ...RETRY_SCENARIOS,
  ...WATCH_SCENARIOS,
  ...CACHE_SCENARIOS,
  ...LEASE_SCENARIOS,
  ...CREDENTIAL_SCENARIOS,
};

describe("the Go, Java and Python clients (need Go and .ci/install python-client java)", function () {
  this.timeout(600_000);
  const folder = folderPerSuite();
  const cleanups: (() => void)[] = [];
  let cluster: HandCluster | undefined;
  let kv: RheaClient;
  let gateways: Awaited<ReturnType<typeof launchGateway>>[];
  let env: NodeJS.ProcessEnv;
  let java: JavaHost | undefined;
  let scenes = 0;

  const newGateway = () => launchGateway(cluster!.pdAddresses.join());

  before(async function () {
    if (!hasClientTools() || !hasJavaTools()) this.skip();
    cluster = new HandCluster(folder(), "clients", 1);
    cluster.storeFlags = ["--changelog.max-bytes", "2Mi"];
    [kv, env, java] = await Promise.all([
      cluster.open(),
      installPythonClient(folder()),
      JavaHost.start(),
      go(["build", "-o", folder("driver"), "."], inClone("e2e/clients/driver")),
    ]);
    await setBoundary(kv.admin, "scene/", true);
    gateways = await Promise.all([newGateway(), newGateway()]);
  });
  afterEach(() => {
    for (const cleanup of cleanups.splice(0)) cleanup();
  });
  after(async () => {
    java?.close();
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
    const starters: Record<string, (args: string[], variables: NodeJS.ProcessEnv) => Driver> = {
      go: (args, variables) => new Driver([folder("driver"), ...args], variables),
      java: (args, variables) => java!.driver(args, variables),
      blocking: (args, variables) => new Driver([...python, "blocking", ...args], variables),
      asyncio: (args, variables) => new Driver([...python, "asyncio", ...args], variables),
    };
    const runs = Object.entries(starters).map(async ([name, start]) => {
      const [id, proxy] = [++scenes, await proxyTo(0)];
      const connect = (urls: readonly string[], credentialsDir = "", variables = {}) => {
        const driver = start([credentialsDir, ...urls], { ...env, ...variables });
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

  /**
   * Ten callers of each client count at once, so that their calls share batches. Meanwhile proxies drop and repeat
   * batches and cut watches, gateways and leaders are killed, and the counters' region splits and merges.
   */
  async function countThroughFaults(increments: number, { removesSessions = false } = {}): Promise<void> {
    const middles = [1, 2, 3, 4].map((offset) => `scene/${scenes + offset}/5`);
    const setBoundaries = async (isWanted: boolean) => {
      for (const key of middles) await setBoundary(kv.admin, key, isWanted);
    };
    const faults = [
      () => Promise.all([killGateway(0), setBoundaries(true)]),
      () => killLeaderOf("scene/"),
      () => Promise.all([killGateway(1), setBoundaries(false)]),
      () => Promise.all([killLeaderOf("scene/"), killGateway(0)]),
    ];
    // The first caller to get there starts a fault, and no caller passes the next one until it is over.
    const started: Promise<unknown>[] = [];
    const reach = async (index: number) => {
      await started[index - 1];
      started[index] ??= faults[index]?.() ?? Promise.resolve();
    };
    const [counters, steps] = [Array.from({ length: 10 }, (_, at) => String(at)), increments / 10];
    await withEachClient(async ({ connect, proxy, prefix }) => {
      const proxies = [proxy, await proxyTo(1)];
      let [writes, watches, largest] = [0, 0, 0];
      for (const each of proxies) {
        each.removesSessions = removesSessions;
        each.fault = ({ url = "" }, calls) => {
          if (url.startsWith("/v1/watch")) return ++watches % 10 === 0 ? undefined : "cut stream";
          const puts = calls.filter((call) => call.startsWith("PUT")).length;
          largest = Math.max(largest, puts);
          if (puts === 0 || ++writes % 5 !== 0) return undefined;
          return (["drop response", "repeat", "repeat later"] as const)[(writes / 5) % 3];
        };
      }
      const client = connect(proxies.map(({ url }) => url));
      const watch = client.start<WatchEvent>("watch", { prefix });
      await watch.event(0);
      const count = async (counter: string) => {
        for (let done = 0; done < steps; done++) {
          if (done > 0 && done % (steps / 5) === 0) await reach(done / (steps / 5) - 1);
          await client.call("increment", { key: prefix + counter, timeoutMs: WAIT_MS });
        }
        return Number(await kv.get(prefix + counter));
      };
      const total = (await Promise.all(counters.map(count))).reduce((sum, one) => sum + one);
      assert.equal(total, increments, "the count is wrong");
      assert.ok(largest > 1, "no writes shared a batch");
      await kv.put(`${prefix}end`, "");
      const changes = await changesOf(watch, increments + 1);
      const expected = Array.from({ length: steps }, (_, at) => String(at + 1));
      for (const counter of counters) {
        const values = changes.filter(({ key }) => key === prefix + counter).map(({ value }) => value);
        assert.deepEqual(values, expected);
      }
    }).finally(() => Promise.all(started));
  }

  it("counts to 200 through faults, and watches each step once", () => countThroughFaults(200));

  it("counts to 1,000 through the same faults @long", () => countThroughFaults(1_000));

  it("miscounts through the same faults without sessions @long", () =>
    assert.rejects(countThroughFaults(200, { removesSessions: true }), /the count is wrong/));

  it("installs the Go module from a Git URL, and runs its README @long", () =>
    runGoReadme(folder("go"), gateways[0]!.url));

  it("runs the README of the installed wheel", () => runPythonReadme(folder(), env, gateways[0]!.url));

  it("runs the Java README in a project of its own", () => runJavaReadme(folder("java"), kv, gateways[0]!.url));

  it("passes the clients' own tests", async () => {
    const seed = { SEED: process.env["SEED"] ?? process.env["DEFAULT_SEED"] ?? "1" };
    assert.match(
      await go(["test", "-vet=off", "-count=1", "."], inClone("clients/go"), { ...seed, RHEA_URL: gateways[0]!.url }),
      /^ok/,
    );
    const tests = [PYTHON, "-B", "-m", "unittest", "discover", inClone("clients/python/tests")];
    await output(tests, folder(), { ...env, ...seed, RHEA_URL: gateways[0]!.url });
    const build = await buildJava();
    const module = join(build.tree, "clients/java/client");
    const report = await build.maven(["surefire:test"], module, { ...seed, RHEA_URL: gateways[0]!.url });
    assert.match(report, /Tests run: [1-9]\d*, Failures: 0, Errors: 0, Skipped: 0\n/);
  });
});
