/** `rheactl dashboard` in headless Chromium, against a real cluster with TLS. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import type { RheaClient } from "@rhea/client";
import { nodeRng } from "@rhea/common/env-node";
import { CLI_MANAGER, declarationOf, nativeStore, syncData } from "@rhea/operator";
import axe from "axe-core";
import type { Browser, Page } from "playwright-core";
import { launchBrowser } from "./harness/browser.js";
import { launchDashboard } from "./harness/dashboard.js";
import { PROGRAMS, until } from "./harness/process.js";
import { PD, TlsCluster, untilReplicated, tlsFlags } from "./harness/tls-cluster.js";

const HTML = `<img src=x onerror="document.title='run'">$(echo a)`;

describe("the dashboard", function () {
  this.timeout(180_000);
  let cluster: TlsCluster;
  let kv: RheaClient;
  let browser: Browser | undefined;
  let page: Page;
  let url: string;
  let errors: string[];

  async function serve(role: string, name: string) {
    const tls = tlsFlags(await cluster.certificate(role, name), "--");
    return launchDashboard(PROGRAMS.rheactl, ["--pd", cluster.address(PD), ...tls, "dashboard"]);
  }
  const open = (view: string) => page.goto(`${url}#/${view}`);
  const see = (text: string | RegExp) => page.getByText(text).first().waitFor();
  const seeRow = (hasText: RegExp) => page.locator("tr", { hasText }).first().waitFor();
  const seeHealth = (level: string, timeout = 60_000) => page.getByRole("status").getByText(level).waitFor({ timeout });
  const click = (name: string) => page.getByRole("link", { name, exact: true }).first().click();
  async function enterPrefix(prefix: string) {
    await page.getByLabel("Key prefix").fill(prefix);
    await page.keyboard.press("Enter");
  }
  async function checkAccessibility() {
    if (await page.evaluate("window.axe === undefined")) await page.evaluate(axe.source);
    for (const colorScheme of ["light", "dark"] as const) {
      await page.emulateMedia({ colorScheme });
      const violations = await page.evaluate<axe.Result[]>("axe.run().then(({ violations }) => violations)");
      const found = violations.map(
        ({ id, nodes }) => `${id}: ${nodes[0]?.html ?? ""} ${nodes[0]?.failureSummary ?? ""}`,
      );
      assert.deepEqual(found, [], `${page.url()}, ${colorScheme}: ${found.join("\n")}`);
    }
  }

  before(async () => {
    cluster = new TlsCluster();
    browser = await launchBrowser();
    kv = await cluster.open();
    const { admin } = kv;
    await admin.setClusterConfig({
      users: {
        list: [
          {
            name: "billing",
            grants: [
              { prefix: "bills/", access: "write" },
              { prefix: "prices/", access: "read" },
            ],
          },
        ],
      },
    });
    const regionId = (await admin.regions()).routes[0]!.region!.regionId;
    await until("PD is idle", async () => (await admin.operations()).length === 0);
    await admin.addOperation({ kind: "split", regionId, splitKey: ["hot/", "idle/", "j"] });
    await admin.keyspaces.create("tenant-a", { settings: { quotaBytes: 8 << 20 } });
    await kv.put("bills/1", '{"id":9007199254740993}', { ttlMs: 3_600_000 });
    await kv.put("prices/1", "twelve");
    await untilReplicated(kv);
    ({ url } = await serve("admin", "root"));
  });
  beforeEach(async () => {
    errors = [];
    page = await browser!.newPage();
    page.on("pageerror", ({ message }) => errors.push(message));
    page.on("console", (message) => /Content.Security.Policy/.test(message.text()) && errors.push(message.text()));
    page.on("request", (request) => request.url().startsWith("http://127.0.0.1:") || errors.push(request.url()));
  });
  afterEach(async () => {
    await page.close();
    assert.deepEqual(errors, []);
  });
  after(async () => {
    await browser?.close();
    await cluster.close();
  });

  it("reaches every view by keyboard, and passes axe in both themes", async () => {
    await open("overview");
    await seeHealth("Healthy");
    for (const content of [
      "Stays available",
      "Replicas by store ID",
      "Peak",
      "Running and recent",
      "of 8.0 MiB",
      "bills/1",
    ]) {
      await page.keyboard.press("Tab");
      await page.keyboard.press("Enter");
      await see(content);
      await checkAccessibility();
    }
  });

  it("shows a killed store within 5 s, and its recovery", async () => {
    await open("overview");
    await seeHealth("Healthy");
    await cluster.processes.get("store-1")!.stop("SIGKILL");
    try {
      await seeHealth("Degraded", 5_000);
      await see("store-1 is not sending heartbeats");
      await see(/\d+ regions unavailable/);
      await click("Stores and regions");
      await page.getByLabel("store-1: down").first().waitFor();
      await checkAccessibility();
    } finally {
      await cluster.start(["store-1"]);
    }
    await seeHealth("Healthy");
  });

  it("shows the age of its data, and nothing as healthy, while PD is unreachable", async () => {
    await open("stores");
    await seeHealth("Healthy");
    cluster.processes.get(PD)!.kill("SIGSTOP");
    try {
      await see(/PD is unreachable. Cluster data is \d+ s old/);
      await see("store-0");
      assert.equal(await page.getByText("healthy").count(), 0);
    } finally {
      cluster.processes.get(PD)!.kill("SIGCONT");
    }
    await seeHealth("Healthy");
  });

  it("shows no health after its server has stopped", async () => {
    const other = await serve("admin", "root");
    await page.goto(other.url);
    await seeHealth("Healthy");
    assert.equal((await other.stop("SIGINT")).code, 0);
    await see("The dashboard's server is unreachable");
    await seeHealth("Unknown");
  });

  it("lights up a hot range, and measures its latency", async () => {
    const writeUntil = (what: string, count: () => Promise<number>) =>
      until(
        what,
        async () => {
          await Promise.all(Array.from({ length: 200 }, (_, i) => kv.put(`hot/${i}`, "x")));
          return (await count()) > 0;
        },
        60_000,
      );
    const hottest = (hasText: string) => page.locator("tr", { hasText }).locator('[data-level="7"]').count();
    await open("heat?metric=writes");
    await writeUntil("the range is hot", () => hottest("hot/ → idle/"));
    await seeRow(/idle\/ → j0\/s0\/s/);
    await click("Overview");
    await writeUntil("latency is shown", () => page.getByText(/^\s*Writes [\d.]+ m?s$/).count());
  });

  it("shows a key and a value made of HTML as text, with a command that reads them", async () => {
    await kv.put(`-${HTML}`, HTML);
    await open("keys?prefix=-");
    await click(`-${HTML}`);
    assert.equal(await page.locator("pre").textContent(), HTML);
    assert.equal(await page.locator("main img").count(), 0);
    const line = await page.locator(".command code").first().innerText();
    const env = { NODE: process.execPath, MAIN: PROGRAMS.rheactl };
    assert.equal(
      execFileSync("/bin/sh", ["-c", `rheactl() { "$NODE" "$MAIN" "$@"; }; ${line}`], { env, encoding: "utf8" }),
      `${HTML}\n`,
    );
  });

  it("shows a key's owner, TTL, lock holder and exact JSON", async () => {
    await kv.lock("bills/1", { leaseMs: 600_000 }).lock({ context: "worker-7" });
    await open("keys?prefix=bills/&key=bills/1");
    await seeRow(/bills\/1billing\d+ min/);
    await see('"id": 9007199254740993');
    await see("worker-7");
    await checkAccessibility();
  });

  it("names the RheaData that owns a key, and not its neighbour's", async () => {
    const spec = { clusterName: "demo", prefix: "flags/", data: { beta: "on" } };
    const applier = { name: "features", prefix: spec.prefix, manager: CLI_MANAGER };
    await syncData({ store: nativeStore(kv), rng: nodeRng, applier, loadDesired: () => declarationOf(spec, []) });
    await kv.put("flags/manual", "on");
    await open("keys?prefix=flags/");
    await seeRow(/flags\/betaRheaData features/);
    await seeRow(/flags\/manual–/);
  });

  it("pages through binary keys under a binary prefix", async () => {
    await Promise.all(Array.from({ length: 51 }, (_, i) => kv.put(Buffer.of(0xfe, 0, 0x80 + i), Buffer.of(0, 255, i))));
    await open("keys");
    await enterPrefix("\\q");
    await see("invalid escape");
    await enterPrefix("\\xfe\\x00");
    await click("Next");
    await click("\\xfe\\x00\\xb2");
    await see("00 ff 32");
  });

  it("follows changes, and makes no requests while the tab is hidden", async () => {
    // Headless tabs are always visible.
    const setHidden = (value: boolean) =>
      page.evaluate(`Object.defineProperty(document, "hidden", { value: ${String(value)}, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"))`);
    await page.clock.install();
    await open("keys?prefix=live/&watch=on");
    await see("0 changes");
    await kv.put("live/1", "first");
    await seeRow(/putlive\/1first/);
    await seeRow(/^live\/1/);

    await Promise.all([
      page.waitForEvent("requestfailed", (request) => request.url().includes("api/watch")),
      setHidden(true),
    ]);
    await page.evaluate("{ const real = fetch; window.calls = 0; fetch = (...args) => (calls++, real(...args)); } 0");
    await page.clock.runFor(60_000);
    assert.equal(await page.evaluate("calls"), 0);
    await kv.put("live/2", "second");
    await setHidden(false);
    await seeRow(/^live\/2/);
  });

  it("lets a user browse their grants, and nothing else", async () => {
    await cluster.untilKnown("billing");
    const user = await serve("client", "billing");
    await page.goto(user.url);
    await see("Enter a prefix that you may read");
    assert.equal(await page.locator("nav a").count(), 1);
    await enterPrefix("prices/");
    await click("prices/1");
    await see("twelve");
    for (const path of [
      "overview",
      "placement",
      "heat",
      "activity",
      "keyspaces",
      "keys?prefix=hot/",
      "value?key=hot/1",
    ])
      assert.equal((await fetch(`${user.url}api/${path}`)).status, 403, path);
    assert.match(await (await fetch(`${user.url}api/watch?prefix=hot/`)).text(), /"error":.*grant/);
    await user.stop("SIGTERM");
  });
});
