/** The steps of the single cases on two simulated clusters. */
import assert from "node:assert/strict";
import type { ObjectStore } from "@rhea/backup";
import { createClient } from "@rhea/client";
import { finishCall, waitFor } from "../merges/merge-context.js";
import { createSimContext } from "../world/context.js";
import { processEnvironment } from "../world/process-environment.js";
import { namesIn } from "./drills.js";
import { startSites, type Site } from "./sites.js";

const LIMIT_MS = 45_000;

export async function wait(site: Site, condition: () => boolean): Promise<void> {
  assert.ok(await waitFor(site, LIMIT_MS, condition), site.violations[0] ?? JSON.stringify(site.agents.status));
}

export const run = <T>(site: Site, call: Promise<T>) => finishCall(site, LIMIT_MS, call);
export const pass = ({ queue }: Site, ms: number) => queue.runUntil(queue.nowMs + ms);
export const reports = (site: Site, reason: string) => wait(site, () => site.agents.status?.reason === reason);
export const says = (site: Site, message: RegExp) => wait(site, () => message.test(site.agents.status?.message ?? ""));
export const get = async (site: Site, key: string) => (await run(site, site.client.get(key)))?.toString();
export const serves = (site: Site) =>
  run(
    site,
    site.client.put("k03", "x", { timeoutMs: 2_000 }).then(
      () => true,
      () => false,
    ),
  );
export const agentClient = (site: Site) =>
  createClient({ pd: site.pd, forRestore: true }, processEnvironment(site, "test"));

/** Changes the bucket as this site's next agent sees it. */
export function interceptBucket({ agents, repository }: Site, methods: Partial<ObjectStore>): void {
  agents.overrides = { ...agents.overrides, repository: { ...repository, store: { ...repository.store, ...methods } } };
}

/** `a` has the key `k01`. No agent runs yet. */
export async function start(skewMs = 0) {
  const [a, b] = await startSites(createSimContext(1), skewMs);
  const { store } = a.repository;
  let isBaseDue = false;
  a.agents.overrides = { clusterName: "a", hasFullBases: true, schedule: () => (isBaseDue ? 0 : Infinity) };
  b.agents.overrides = { clusterName: "b", schedule: () => Infinity };
  await run(a, a.client.put("k01", "first"));
  const follow = async () => {
    a.agents.restart();
    b.agents.restart({ isStandby: true });
    await reports(b, "Following");
    // A new agent notices the standby at once.
    a.agents.restart();
    await pass(a, 1_000);
  };
  const newBase = async () => {
    const before = await namesIn(store, "heads/");
    isBaseDue = true;
    while ((await namesIn(store, "heads/")).length === before.length) await pass(a, 100);
    isBaseDue = false;
    await pass(a, 1_500);
  };
  return { a, b, store, follow, newBase };
}

export async function switchOver(from: Site, to: Site): Promise<void> {
  from.agents.restart({ isStandby: true });
  to.agents.restart({ isStandby: false });
  await reports(to, "Serving");
}

export function destroy({ agents, stores, members }: Site): void {
  agents.stop();
  for (const each of [...stores(), ...members]) each.kill();
}

export function restart({ stores, members }: Site): void {
  for (const each of [...stores(), ...members]) each.crash();
  for (const each of [...stores(), ...members]) each.start();
}
