/** The dashboard of `rhea` in headless Chromium: it has the operator's status, and no TLS. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { connect } from "@rhea/client/env-node";
import { pickPort } from "@rhea/operator/env-node";
import type { RolloutStatus } from "@rhea/resources";
import type { Browser, Page } from "playwright-core";
import { PHONE, assertFitsWidth, launchBrowser } from "./harness/browser.js";
import { PROGRAMS, launch, until, type Running } from "./harness/process.js";

const CLUSTER = `apiVersion: rheakv.io/v1alpha1
kind: RheaCluster
metadata: { name: demo }
spec: { pd: { replicas: 1 }, stores: { replicas: 1 }, regions: { replicas: 1 } }
---
apiVersion: rheakv.io/v1alpha1
kind: RheaData
metadata: { name: flags }
spec: { clusterName: demo, prefix: flags/, data: { declared: "on" }, history: { versions: 2 } }
`;

/** Keeps every new process from starting for as long as the file exists. */
const waitWhile = (file: string) => `import { existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
while (existsSync(${JSON.stringify(file)})) await setTimeout(100);
`;

describe("the dashboard of a local cluster @long", function () {
  this.timeout(180_000);
  let folder: string;
  let rhea: Running;
  let browser: Browser | undefined;
  let page: Page;
  let url: string;

  const open = (view: string) => page.goto(`${url}#/${view}`);
  const see = (text: string | RegExp) => page.getByText(text).first().waitFor();
  const seeRollout = (hasText: string | RegExp) => page.locator("[aria-label=Rollout]", { hasText }).waitFor();

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), "rhea-dashboard-"));
    writeFileSync(join(folder, "cluster.yaml"), CLUSTER);
    const flags = ["--data-dir", join(folder, "data"), `--port-base=${await pickPort([], new Set())}`, "--no-gateway"];
    writeFileSync(join(folder, "wait.mjs"), waitWhile(join(folder, "hold")));
    const env = { NODE_OPTIONS: `--import=${pathToFileURL(join(folder, "wait.mjs")).href}` };
    rhea = launch(PROGRAMS.rhea, [join(folder, "cluster.yaml"), ...flags], undefined, { cwd: folder, env });
    browser = await launchBrowser();
    [, url = ""] = await rhea.says(/^dashboard: (\S+)$/m, 90_000);
  });
  beforeEach(async () => {
    page = await browser!.newPage();
  });
  afterEach(() => page.close());
  after(async () => {
    await browser?.close();
    await rhea.stop("SIGTERM");
    rmSync(folder, { recursive: true });
  });

  it("says why there are no users", async () => {
    await open("users");
    await see("This cluster has no users, because it runs without TLS");
  });

  it("calls the author of a write without a certificate anonymous", async () => {
    const [, pd = ""] = await rhea.says(/PD address: ([^;]+);/, 90_000);
    const kv = await connect({ pd: [pd] });
    try {
      await until("the RheaData is applied", () => kv.containsKey("flags/declared"), 60_000);
      await kv.put("flags/beta", "on");
    } finally {
      await kv.close();
    }
    await open("keys?prefix=flags/&key=flags/beta");
    await page
      .getByRole("region", { name: "History" })
      .getByRole("cell", { name: /^anonymous / })
      .waitFor();
  });

  it("shows a change that is held, under way and complete, as status.rollout has it", async () => {
    const changed = (mode: string) =>
      CLUSTER.replace("spec: {", `spec: { mode: ${mode}, config: { raft: { tickMs: 120 } },`);
    await page.setViewportSize(PHONE);
    await open("overview");
    await see("All stores are up");
    writeFileSync(join(folder, "cluster.yaml"), changed("Plan"));
    try {
      await seeRollout(/Held.*held while mode is Plan.*Stores updated0\/1.*Next memberdemo-store-0Held byPlan/);
      await assertFitsWidth(page);
      writeFileSync(join(folder, "hold"), "");
      writeFileSync(join(folder, "cluster.yaml"), changed("Reconcile"));
      await see("The rollout is restarting demo-store-0");
      await seeRollout(/Updating.*it is starting.*Stores updated0\/1/);
    } finally {
      rmSync(join(folder, "hold"), { force: true });
      writeFileSync(join(folder, "cluster.yaml"), changed("Reconcile"));
    }
    await open("activity");
    await seeRollout(/CompleteStores updated1\/1/);
  });

  it("shows when a soak and an undo window end, and a maintenance window opens", async () => {
    // Only Kubernetes has these phases, so the operator's part of the response is replaced.
    const inHours = (hours: number) => new Date(Date.now() + hours * 3_600_000).toISOString();
    const [soakEndsAt, nextWindowAt, undoWindowEndsAt] = [inHours(1), inHours(5), inHours(9)];
    for (const [rollout, shown] of [
      [{ phase: "Soaking", soakEndsAt }, `Soak ends${soakEndsAt} (in 60 min)`],
      [{ phase: "Held", reason: "Window", nextWindowAt }, `Window opens${nextWindowAt} (in 5 h)`],
      [{ phase: "Undoable", undoWindowEndsAt }, `Undo window ends${undoWindowEndsAt} (in 9 h)`],
    ] satisfies [RolloutStatus, string][]) {
      await page.goto("about:blank");
      await page.route(/api\/activity/, async (route) => {
        const real = (await (await fetch(route.request().url())).json()) as object;
        await route.fulfill({ json: { ...real, operator: { status: { rollout } } } });
      });
      await open("activity");
      await seeRollout(shown);
      await page.unrouteAll({ behavior: "wait" });
    }
  });

  it("withdraws the operator's conditions once the operator is gone", async () => {
    await page.clock.install();
    await open("activity");
    await see("1 of 1 stores serving");
    rhea.kill("SIGSTOP");
    try {
      await page.clock.fastForward(10_000);
      await see("The operator's status is unknown");
      assert.doesNotMatch(await page.locator("[aria-label=Operator]").innerText(), /serving|True/);
      assert.equal(await page.getByLabel("Rollout").count(), 0);
    } finally {
      rhea.kill("SIGCONT");
    }
    await see("1 of 1 stores serving");
  });
});
