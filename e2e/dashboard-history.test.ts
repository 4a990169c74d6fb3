/** A key's history in the dashboard, as a user with one grant sees it in headless Chromium. */
import assert from "node:assert/strict";
import { policyCallsOf } from "@rhea/proto";
import type { RheaClient } from "@rhea/client";
import type { Browser } from "playwright-core";
import { assertAccessible } from "./harness/accessibility.js";
import { PHONE, assertFitsWidth, launchBrowser } from "./harness/browser.js";
import { launchDashboard } from "./harness/dashboard.js";
import { PROGRAMS } from "./harness/process.js";
import { PD, TlsCluster, tlsFlags } from "./harness/tls-cluster.js";

const HTML = `<img src=x onerror="document.title='run'">`;
const [PREFIX, KEY] = ["bills/flags/", "bills/flags/checkout"];
const HISTORY = { versions: 10, maxAgeMs: 3_600_000 };

describe("the dashboard's history @long", function () {
  this.timeout(180_000);
  let cluster: TlsCluster;
  let browser: Browser | undefined;
  let url: string;
  let kv: RheaClient;

  before(async () => {
    cluster = new TlsCluster();
    browser = await launchBrowser();
    kv = await cluster.open();
    const list = [{ name: "billing", grants: ["bills/", "bills2/"].map((prefix) => ({ prefix, access: "write" })) }];
    await kv.admin.setClusterConfig({ users: { list } });
    await policyCallsOf(kv).set({ prefix: PREFIX, name: "flags", history: HISTORY });
    await policyCallsOf(kv).set({ prefix: "bills2/", name: "more", history: HISTORY });
    await kv.put(KEY, "secret");
    await kv.put(KEY, Buffer.of(255));
    await kv.purgeHistory([KEY]);
    for (const percent of [25, HTML]) await kv.put(KEY, JSON.stringify({ name: "checkout", percent }));
    await kv.delete(KEY);
    for (const key of ["bills/plain", `${PREFIX}live`]) await kv.put(key, "1");
    await cluster.untilKnown("billing");
    const tls = tlsFlags(await cluster.certificate("client", "billing"), "--");
    ({ url } = await launchDashboard(PROGRAMS.rheactl, ["--pd", cluster.address(PD), ...tls, "dashboard"]));
  });
  after(async () => {
    await browser?.close();
    await cluster.close();
  });

  it("finds a deleted key and compares its versions, by keyboard and on a phone", async () => {
    const page = await browser!.newPage();
    const errors: string[] = [];
    page.on("pageerror", ({ message }) => errors.push(message));
    const history = page.getByRole("region", { name: "History" });
    const press = (name: string) => page.getByRole("link", { name, exact: true }).press("Enter");
    const see = (text: string | RegExp) => history.getByText(text).first().waitFor();
    const seeLine = (tone: string, hasText: string) => history.locator(`pre .${tone}`, { hasText }).waitFor();

    await page.goto(`${url}#/keys?prefix=bills/`);
    await press("bills/plain");
    await see(/No history is kept.*history: \{ versions/);
    await press("Show deleted keys");
    await press(KEY);
    assert.deepEqual(await page.locator("#keys td a").allInnerTexts(), [KEY]);
    await seeLine("bad", "checkout");
    const rows = await history.locator("tbody tr").allInnerTexts();
    assert.equal(rows.length, 5);
    assert.match(rows[0]!, /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\s+delete\s+admin\/\w+/);
    assert.match(rows[4]!, /purged/);

    const [from, to] = [history.getByRole("combobox").first(), history.getByRole("combobox").last()];
    await to.press("ArrowDown");
    await see("The values are equal");
    await from.press("ArrowDown");
    await seeLine("bad", '"percent": 25');
    await seeLine("good", "<img src=x");
    assert.equal(await history.locator("img").count(), 0);
    await assertAccessible(page);
    await page.setViewportSize(PHONE);
    await assertFitsWidth(page);
    await assertAccessible(page);

    await page.keyboard.press("ArrowDown");
    await seeLine("bad", "0000  ff");
    await page.keyboard.press("ArrowDown");
    await see("cannot be compared");
    await page.keyboard.press("Escape");
    await page.locator("#keys td a:focus").waitFor();
    assert.deepEqual(errors, []);
  });

  async function open(key: string, query = "") {
    const page = await browser!.newPage({ viewport: { width: 1280, height: 900 } });
    await page.goto(`${url}#/keys?prefix=bills2/&key=${key}${query}`);
    const history = page.getByRole("region", { name: "History" });
    return { page, history, see: (text: string | RegExp) => history.getByText(text).first().waitFor() };
  }

  it("follows a key that is overwritten and expires, as its value does", async () => {
    await kv.put("bills2/session", "first", { ttlMs: 20_000 });
    const { see } = await open("bills2/session");
    await see("first");
    await kv.put("bills2/session", "second", { ttlMs: 5_000 });
    await see("second");
    await see(/^expire$/);
  });

  it("takes a purged value off the whole page while it watches", async () => {
    const { page, see } = await open("bills2/token", "&watch=on");
    await page.getByText("0 changes since").waitFor();
    for (const value of ["leaked", "fresh"]) await kv.put("bills2/token", value);
    await page.getByText("2 changes since").waitFor();
    await see("leaked");
    await kv.purgeHistory(["bills2/token"]);
    await page.locator("body", { hasNotText: "leaked" }).waitFor();
    await see("fresh");
  });

  it("names who deleted a key, opens its whole earlier value, and offers the rollback", async () => {
    await kv.put("bills2/blob", Buffer.alloc(300, 0xfe).fill(0xab, 299));
    await kv.delete("bills2/blob");
    const version = (await kv.history("bills2/blob"))[1]!.version!;
    const { page, history, see } = await open("bills2/blob", "&deleted=on");
    await page.locator("#keys tr", { hasText: /bills2\/blob.*\d\d:\d\d:\d\d.*admin\// }).waitFor();
    await see(`rollback bills2/blob --to ${version}`);
    await history.getByRole("link", { name: `Open ${version}` }).click();
    await page.locator("#value pre", { hasText: /0120 {2}(fe ){11}ab/ }).waitFor();
    await assertAccessible(page);
  });

  it("names the changed object, marks the changed characters, and tells a new TTL", async () => {
    const servers = (token: string) =>
      JSON.stringify(["a", "b", "c"].map((name) => ({ name, url: "x".repeat(500) + (name === "b" ? token : "") })));
    for (const token of ["old", "new"]) await kv.put("bills2/servers", servers(token));
    const { page, history, see } = await open("bills2/servers");
    await see('in [1] (name "b")');
    assert.deepEqual(await history.locator("mark").allInnerTexts(), ["old", "new"]);
    await assertAccessible(page);
    const spare = await page.evaluate<number[]>(`[...document.querySelectorAll(".compare select")].map((box) => {
      const shown = box.offsetWidth;
      box.style.width = "max-content";
      return shown - box.offsetWidth;
    })`);
    assert.ok(spare.length === 2 && Math.min(...spare) >= 0, `the boxes cut off their text: ${spare.join()}`);

    await kv.put("bills2/servers", servers("new"), { ttlMs: 600_000 });
    await page.getByRole("button", { name: "Reload" }).click();
    await see("Only the TTL differs: none before, and 600 s after.");
  });

  it("says that a value was replaced while history was off", async () => {
    await policyCallsOf(kv).set({ prefix: "bills/off/", name: "off", history: HISTORY });
    for (const value of ["1", "2"]) await kv.put("bills/off/k", value);
    await policyCallsOf(kv).set({ prefix: "bills/off/", name: "off" });
    await kv.put("bills/off/k", "3");
    const { history, see } = await open("bills/off/k");
    await see("replaced while history was off");
    assert.equal(await history.getByText("purged").count(), 0);
  });

  it("counts no versions as keys", async () => {
    const keys = Array.from({ length: 300 }, (_, at) => `bills2/many/${at}`);
    await kv.putAll(keys.map((key) => ({ key, value: "1" })));
    const tls = tlsFlags(await cluster.certificate("admin", "root"), "--");
    const admin = await launchDashboard(PROGRAMS.rheactl, ["--pd", cluster.address(PD), ...tls, "dashboard"]);
    const page = await browser!.newPage();
    await page.goto(admin.url);
    await page.getByText(/\b3\d\d keys/).waitFor({ timeout: 120_000 });
    await kv.deleteAll(keys);
    await page.getByText(/\b\d keys/).waitFor({ timeout: 120_000 });
  });
});
