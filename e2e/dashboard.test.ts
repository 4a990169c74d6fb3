/** `rheactl dashboard` in headless Chromium, against a real cluster with TLS. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { request } from "node:https";
import type { RheaClient } from "@rhea/client";
import { nodeRng } from "@rhea/common/env-node";
import { CLI_MANAGER, declarationOf, nativeStore, syncData } from "@rhea/operator";
import { closersPerTest } from "@rhea/testkit";
import type { Browser, Page } from "playwright-core";
import { assertAccessible } from "./harness/accessibility.js";
import { dashboardWithLaggingStore, dashboardWithMove } from "./harness/altered-dashboard.js";
import { PHONE, assertFitsWidth, launchBrowser } from "./harness/browser.js";
import { launchDashboard } from "./harness/dashboard.js";
import { newTenantCa } from "./harness/tenant-ca.js";
import { PROGRAMS, run, until } from "./harness/process.js";
import { PD, TlsCluster, untilReplicated, tlsFlags } from "./harness/tls-cluster.js";

const HTML = `<img src=x onerror="document.title='run'">$(echo a)`;
const LONG_PREFIX = "registry/tenants/production/europe-west/orders/";

describe("the dashboard", function () {
  this.timeout(420_000);
  let cluster: TlsCluster;
  let kv: RheaClient;
  let browser: Browser | undefined;
  let page: Page;
  let url: string;
  let errors: string[];
  const closers = closersPerTest();

  async function serve(role: string, name: string) {
    const tls = tlsFlags(await cluster.certificate(role, name), "--");
    return launchDashboard(PROGRAMS.rheactl, ["--pd", cluster.address(PD), ...tls, "dashboard"]);
  }
  const open = (view: string) => page.goto(`${url}#/${view}`);
  const see = (text: string | RegExp) => page.getByText(text).first().waitFor();
  const seeRow = (hasText: RegExp) => page.locator("tr", { hasText }).first().waitFor();
  /** On a busy machine PD may mark a store as slow, which lasts for a minute, and for two after a relapse. */
  async function seeHealth(level: string, timeout = 200_000) {
    try {
      await page.getByRole("status").getByText(level).waitFor({ timeout });
    } catch (cause) {
      throw new Error(`the health is not ${level}:\n${await page.locator("main").innerText()}`, { cause });
    }
  }
  const click = (name: string) => page.getByRole("link", { name, exact: true }).first().click();
  async function enterPrefix(prefix: string) {
    await page.getByLabel("Key prefix").fill(prefix);
    await page.keyboard.press("Enter");
  }
  /** Makes the test fail if the page ever matches, however briefly. */
  const forbid = (pattern: RegExp) =>
    page.evaluate(`new MutationObserver(() => {
      const text = document.body.textContent;
      if (${String(pattern)}.test(text)) throw new Error(text);
    }).observe(document.body, { subtree: true, childList: true, characterData: true })`);
  /** Waits until an element with this text is on the screen, and not hidden in a part that scrolls. */
  const seeOnScreen = (selector: string, text: string) =>
    until(
      `${text} is on the screen`,
      () =>
        page.evaluate<boolean>(`[...document.querySelectorAll("${selector}")].some((element) => {
      const { left, top } = element.getBoundingClientRect();
      return element.textContent.includes("${text}") && element.contains(document.elementFromPoint(left + 4, top + 4));
    })`),
      10_000,
    );
  const seeFocus = (selector: string) => page.locator(`${selector}:focus`).waitFor({ timeout: 10_000 });
  async function press(name: string) {
    await page.getByRole("link", { name, exact: true }).first().press("Enter");
  }
  const checkAccessibility = () => assertAccessible(page);

  before(async () => {
    cluster = new TlsCluster([], ["--etcd.address", "127.0.0.1:0"]);
    browser = await launchBrowser();
    kv = await cluster.open();
    const { admin } = kv;
    await admin.setClusterConfig({
      users: {
        list: [
          {
            name: "billing",
            quotaBytes: 1 << 20,
            grants: [
              { prefix: "bills/", access: "write" },
              { prefix: "prices/", access: "read" },
            ],
          },
          ...Array.from({ length: 30 }, (_, at) => ({
            name: `app-${at}`,
            grants: [{ prefix: `apps/${at}/`, access: "write" }],
          })),
        ],
      },
    });
    const regionId = (await admin.regions()).routes[0]!.region!.regionId;
    await until("PD is idle", async () => (await admin.operations()).length === 0);
    await admin.addOperation({
      kind: "split",
      regionId,
      splitKey: ["hot/", "idle/", "j", ...["0100", "0200", "0300"].map((id) => LONG_PREFIX + id)],
    });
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
      "would stay available",
      "Replicas by store ID",
      "Peak",
      "Running and recent",
      "of 8.0 MiB",
      "apps/0/",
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
    await forbid(/(Healthy|All stores are up).*Stores up2|not sending heartbeats.*Stores up3/);
    await cluster.processes.get("store-1")!.stop("SIGKILL");
    try {
      await seeHealth("Degraded", 5_000);
      await see("store-1 is not sending heartbeats");
      await see("Start store-1 again");
      await see(/If one store failed, up to \d+ regions would become unavailable/);
      await click("Stores and regions");
      await page.getByLabel("store-1: down").first().waitFor();
      await checkAccessibility();
    } finally {
      await cluster.start(["store-1"]);
    }
    await seeHealth("Healthy");
  });

  it("neither promises fault tolerance nor asks for another store while one lags", async () => {
    await page.goto(closers.keep(await dashboardWithLaggingStore(kv, "store-1")).url);
    await seeHealth("Degraded");
    await page.getByText("store-1 is catching up").waitFor({ timeout: 200_000 });
    const summary = await page.locator(".summary").innerText();
    assert.match(summary, /Under-replicated regions.*If one store failed, up to \d+ regions/s);
    assert.doesNotMatch(summary, /would stay available|add a store/i);
  });

  it("begins Activity with the moves that are running, and not with a rollout that is complete", async () => {
    await page.goto(`${closers.keep(await dashboardWithMove(kv)).url}#/activity`);
    await seeOnScreen("[aria-label=Rebalancing] p", "1 moving");
    assert.match(await page.locator("main").innerText(), /Rebalancing.*Operator.*balance-region.*Complete/s);
  });

  it("calls nothing lost while a PD that has restarted awaits its stores @long", async () => {
    await open("overview");
    await seeHealth("Healthy");
    await forbid(/without a quorum|recover|not sending heartbeats|Stores up[0-2]/);
    await cluster.processes.get(PD)!.stop("SIGKILL");
    await seeHealth("Unknown");
    for (const store of ["store-1", "store-2"]) cluster.processes.get(store)!.kill("SIGSTOP");
    try {
      await cluster.start([PD]);
      await see(/PD has just started or resumed, and is waiting to hear from .*store-1, store-2/);
      await seeHealth("Unknown");
      const top = await run(PROGRAMS.rheactl, cluster.rheactlArgs(await cluster.certificate("admin", "root"), "top"));
      assert.match(top.out, /health unknown: PD awaits its stores/);
    } finally {
      for (const store of ["store-1", "store-2"]) cluster.processes.get(store)!.kill("SIGCONT");
    }
    await seeHealth("Healthy");
  });

  it("shows the age of its data, and nothing as healthy, while PD is unreachable @long", async () => {
    await open("stores");
    await seeHealth("Healthy");
    await open("users");
    await seeRow(/^app-0serving/);
    await forbid(/Unavailable|without a quorum|not sending heartbeats/);
    cluster.processes.get(PD)!.kill("SIGSTOP");
    try {
      await see(/PD is unreachable. Cluster data is \d+ s old/);
      for (const [view, content] of Object.entries({
        users: "apps/0/",
        stores: "Replicas by store ID",
        keyspaces: "tenant-a",
        overview: "Stores up",
      })) {
        await open(view);
        await see(content);
        assert.equal(await page.locator("main .good, tbody .leader").count(), 0, view);
        assert.doesNotMatch(await page.locator("main").innerText(), /healthy|up for|stay available/, view);
      }
      // By then, PD has had no heartbeat for longer than it takes to consider a store disconnected.
      await page.getByText(/Cluster data is ([3-5]\d s|\d+ min) old/).waitFor({ timeout: 60_000 });
    } finally {
      cluster.processes.get(PD)!.kill("SIGCONT");
    }
    await seeHealth("Healthy");
  });

  it("shows its true age, and no health, while its server is paused or after it has stopped @long", async () => {
    const other = await serve("admin", "root");
    await page.clock.install();
    await page.goto(`${other.url}#/stores`);
    await seeHealth("Healthy");
    other.kill("SIGSTOP");
    try {
      await page.clock.fastForward(40_000);
      await see(/Waiting for the dashboard's server. This page is 4\d s old/);
      await see(/as of 4\d s ago/);
      await seeHealth("Unknown");
    } finally {
      other.kill("SIGCONT");
    }
    await seeHealth("Healthy");
    assert.equal((await other.stop("SIGINT")).code, 0);
    await see("The dashboard's server is unreachable");
    await seeHealth("Unknown");
  });

  it("keeps a short burst in the heat map @long", async () => {
    await open("heat?metric=writes");
    await see("Peak");
    const peak = page.locator("tr", { hasText: "→ hot/" }).locator('[data-label="Peak"]');
    // A region that was idle spreads a burst over up to 35 s. Its first report under a new leader has no traffic.
    const burst = Array.from({ length: 6_000 }, (_, at) => ({ key: `burst/${at}`, value: "x" }));
    const isShown = async () => {
      await kv.putAll(burst);
      const waiting = peak.getByText(/^(\d{3}|[\d.]+K)\/s$/).waitFor({ timeout: 20_000 });
      return waiting.then(() => true).catch(() => false);
    };
    await until("the burst is shown", isShown, 70_000);
  });

  it("lights up a hot range, and measures its latency @long", async () => {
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

  it("tells ranges with a long common prefix apart", async () => {
    for (const view of ["heat", "stores"]) {
      await open(view);
      await seeRow(/registry\S*…\S*0100 → registry\S*…\S*0200/);
      await see(view === "heat" ? "Peak" : "Replicas by store ID");
    }
  });

  it("names a keyspace and a user that are near or over quota, and stays healthy @long", async () => {
    const { clientCas, client } = await newTenantCa("tenant-b");
    await kv.admin.keyspaces.create("tenant-b", { settings: { clientCas, quotaBytes: 1 << 20 } });
    await kv.putAll(Array.from({ length: 30 }, (_, at) => ({ key: `bills/z${at}`, value: Buffer.alloc(100_000) })));
    const etcdUrl = (await kv.admin.stores())[0]!.store!.etcdUrl;
    const tls = { ...client, ca: readFileSync((await cluster.certificate("admin", "root")).caFile) };
    const put = () =>
      new Promise<number | undefined>((resolve) => {
        request(`${etcdUrl}/v3/kv/put`, { ...tls, method: "POST" }, (response) => resolve(response.resume().statusCode))
          .on("error", () => resolve(undefined))
          .end(JSON.stringify({ key: btoa("k"), value: Buffer.alloc(440_000).toString("base64") }));
      });
    for (const nth of ["first", "second"]) await until(`the ${nth} put succeeds`, async () => (await put()) === 200);
    await open("keyspaces");
    await seeRow(/tenant-bnear quota/);
    await open("overview");
    await until("the keyspace refuses a put", async () => (await put()) === 429);
    await see("The keyspace tenant-b is over its quota");
    await page.getByText("The user billing is over its quota").waitFor({ timeout: 60_000 });
    await seeHealth("2 over quota");
    await seeHealth("Healthy");
    await checkAccessibility();
    await click("See keyspaces");
    await seeRow(/tenant-bover quota/);
    await click("Users");
    await see("1–25 of 31");
    assert.match(
      await page.locator("tbody tr").first().innerText(),
      /^billing\s+over quota\s+[23]\.\d MiB of 1\.0 MiB/,
    );
  });

  it("fits every view, and a tapped key's value, on a phone @long", async () => {
    await page.setViewportSize(PHONE);
    await kv.put(`${LONG_PREFIX}0001`, Buffer.alloc(40));
    for (const [view, content] of Object.entries({
      overview: "would stay available",
      stores: "…",
      heat: "No traffic so far|Idle",
      activity: "succeeded|No recent operations",
      keyspaces: "of 8.0 MiB",
      users: "apps/0/",
      "keys?prefix=registry/": LONG_PREFIX,
    })) {
      await open(view);
      await see(new RegExp(content));
      await assertFitsWidth(page);
    }
    await click(`${LONG_PREFIX}0001`);
    await seeOnScreen("pre", "0000");
    await assertFitsWidth(page);
  });

  it("says in the health banner what failure the cluster survives, on the first screen of a phone", async () => {
    await page.setViewportSize(PHONE);
    await open("overview");
    await seeOnScreen(".summary p", "All data would stay available if any one store failed");
  });

  it("brings the regions of a tapped store or heat map row onto a phone's screen", async () => {
    await page.setViewportSize(PHONE);
    await open("stores");
    await page.locator("a.store").first().click();
    await seeOnScreen("#regions small", "regions on store-0");
    await seeOnScreen(".commands small", "its data is deleted");
    await open("heat");
    await page.locator("tr", { hasText: "hot/ → idle/" }).getByRole("link").click();
    await seeOnScreen("#regions small", "1 region in the selected key range");
    await seeOnScreen("td code", "hot/");
  });

  it("moves the focus between a key and its value, and keeps it when a control disappears @long", async () => {
    await kv.putAll(Array.from({ length: 60 }, (_, at) => ({ key: `focus/${100 + at}`, value: "v" })));
    await open("keys?prefix=focus/");
    await press("focus/100");
    await see("Back to the list");
    await seeFocus("#value");
    await page.keyboard.press("Escape");
    await seeFocus('#keys a[aria-current="true"]');
    await press("Next");
    await see("focus/159");
    await seeFocus("#keys");
    await open("stores?start=hot/");
    await press("Clear filters");
    await seeFocus("#regions");
    await open("users");
    await press("Next");
    await seeFocus("section.card");
  });

  it("shows a value's TTL, and drops an expired value and a former lock holder @long", async () => {
    await open("keys?prefix=brief/");
    await see("No keys have this prefix");
    await kv.put("brief/1", "short-lived", { ttlMs: 3_600_000 });
    await open("keys?prefix=brief/&key=brief/1");
    await page.locator("#value dl", { hasText: "TTL60 min" }).waitFor();
    await kv.put("brief/1", "short-lived", { ttlMs: 3_000 });
    const lock = kv.lock("brief/1", { leaseMs: 10_000 });
    await lock.lock({ context: "worker-9" });
    await page.getByRole("button", { name: "Reload" }).click();
    await see("worker-9");
    await see("This key does not exist");
    await lock.unlock();
    await page.getByText("worker-9").waitFor({ state: "detached" });
  });

  it("tells a user who was deleted that its certificate is refused, and shows it nothing else @long", async () => {
    const { admin } = kv;
    const others = (await admin.clusterInfo()).config!.users!.list;
    const leaver = { name: "leaver", grants: [{ prefix: "left/", access: "write" }] };
    await admin.putUser(leaver);
    const user = await serve("client", "leaver");
    await page.goto(user.url);
    await forbid(/PD is unreachable/);
    // The operator only removes a RheaUser's name from the list. `deleteUser` also revokes the certificates.
    for (const [remove, reason] of [
      [() => admin.setClusterConfig({ users: { list: others } }), "does not exist"],
      [() => admin.deleteUser("leaver"), "is revoked"],
    ] as const) {
      await admin.putUser(leaver);
      await seeRow(/^leaver/);
      await remove();
      await see("Your certificate is refused");
      await see(reason);
      await seeHealth("No access");
      assert.doesNotMatch(await page.locator("body").innerText(), /serving|left\//);
      assert.doesNotMatch(await (await fetch(`${user.url}api/users`)).text(), /left\//);
    }
    await checkAccessibility();
    await page.close();
    await user.stop("SIGTERM");
  });

  it("opens the next page of keys at its top, and the previous one again @long", async () => {
    await kv.putAll(Array.from({ length: 150 }, (_, at) => ({ key: `page/${100 + at}`, value: "v" })));
    for (const size of [page.viewportSize()!, PHONE]) {
      await page.setViewportSize(size);
      await open("keys?prefix=page/");
      for (const [button, last, first] of [
        ["Next", 149, 150],
        ["Next", 199, 200],
        ["Previous", 249, 150],
      ] as const) {
        await page.getByText(`page/${last}`).scrollIntoViewIfNeeded();
        await click(button);
        await seeOnScreen("td a", `page/${first}`);
      }
    }
  });

  it("keeps text that it cuts as text, and says that it was cut", async () => {
    await open("keys?prefix=text/&watch=on&key=text/japanese");
    await see("0 changes");
    await kv.put("text/japanese", "日本語".repeat(12_000));
    await seeRow(/puttext\/japanese[日本語]{26}…$/);
    await see("The value was cut after 64.0 KiB");
    assert.match(await page.locator("pre").innerText(), /^[日本語]+…$/);
    await kv.put("text/json", JSON.stringify(Array.from({ length: 30_000 }, (_, at) => at)));
    await open("keys?prefix=text/&key=text/json&format=json");
    await see("cut after 64.0 KiB, so it cannot be shown as JSON");
    assert.equal(await page.getByText("not valid JSON").count(), 0);
  });

  it("shows the present state of keys: after Go, a renewal and a failed request @long", async () => {
    await open("keys?prefix=now/&key=now/missing");
    await see("No keys have this prefix");
    await see("This key does not exist");
    assert.equal(await page.getByText("Size").count(), 0);
    await kv.put("now/leased", "v", { ttlMs: 9_000 });
    await enterPrefix("now/");
    await seeRow(/now\/leased–\d s/);
    await kv.renew("now/leased", { ttlMs: 3_600_000 });
    await seeRow(/now\/leased–60 min/);
    await page.route(/api\/keys/, (route) => route.abort(), { times: 1 });
    await page.getByRole("button", { name: "Reload" }).click();
    await see("No data");
    await seeRow(/now\/leased/);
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

  it("pages through binary keys under a binary prefix @long", async () => {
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

  it("shows a user its own usage and the keys of its grants, and nothing else", async () => {
    await cluster.untilKnown("billing");
    const user = await serve("client", "billing");
    // On a busy machine, the first response comes before PD's, and rightly has no data.
    await until("PD has responded", async () => (await fetch(`${user.url}api/users`)).ok);
    await page.goto(user.url);
    await forbid(/app-\d|unreachable|failed|No data/);
    await seeRow(/^billing.* of 1\.0 MiB/);
    assert.deepEqual(await page.locator("nav a").allInnerTexts(), ["Users", "Keys"]);
    await click("Keys");
    await see("Choose one of your grants");
    await click("read prices/");
    await click("prices/1");
    await see("twelve");
    await checkAccessibility();
    await enterPrefix("hot/");
    await see("Enter a prefix that you may read");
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
    assert.doesNotMatch(await (await fetch(`${user.url}api/users`)).text(), /app-|hot|tenant-/);
    await page.close(); // or it may report that its server is gone
    await user.stop("SIGTERM");
  });
});
