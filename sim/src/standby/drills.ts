/** Rehearsals on the second site, of which the first must notice nothing. */
import { memoryObjectStore, type ObjectStore } from "@rhea/backup";
import { ETCD, callEtcd, readSite } from "./contents.js";
import { runFaults } from "./faults.js";
import { follow, reach, readEpoch } from "./role-changes.js";
import { Timeline, fail, type SiteClients } from "./site-clients.js";
import { untilStatus, type Site, type Sites } from "./sites.js";

export async function namesIn(store: ObjectStore, prefix: string): Promise<string[]> {
  return Array.fromAsync(store.list(prefix), ({ name }) => name);
}

/** Points the site's next agent at a copy of the bucket. Returns the copy. */
export async function useCopy({ agents, repository }: Site, location = "copy"): Promise<ObjectStore> {
  const store = { ...memoryObjectStore(), location };
  await copyObjects(repository.store, store);
  agents.overrides = { ...agents.overrides, repository: { ...repository, store } };
  return store;
}

export async function copyObjects(from: ObjectStore, to: ObjectStore): Promise<void> {
  for (const name of await namesIn(from, "")) {
    const body = await from.get(name);
    if (body !== undefined) await to.put(name, body);
  }
}

export function useBucket({ agents }: Site): void {
  const { repository: _, ...others } = agents.overrides;
  agents.overrides = others;
}

/** `isImprovised`: by a failover in a copy of the bucket. It changes data that the primary's timeline must keep. */
export async function beginDrill(sites: Sites, clients: SiteClients, isImprovised: boolean): Promise<void> {
  const [primary, standby] = sites;
  const { agents, random, client, until, repository, clusterId } = standby;
  await untilStatus(standby, "Standby", "Following");
  const epoch = await readEpoch(standby);
  clients.stopWriters(standby);
  await runFaults(sites, random.between(50, 600));
  clients.setTimeline(standby, Object.assign(new Timeline(), { isDrill: true, mayOverlap: true }));
  const ownHeads = async () => (await namesIn(repository.store, `heads/${clusterId}-`)).join();
  const before = await ownHeads();
  agents.aim(random.between(1, 3));
  if (isImprovised) await useCopy(standby, random.pick(["copy", repository.store.location]));
  agents.restart(isImprovised ? { isStandby: false, failoverFromEpoch: epoch } : { isStandby: true, isDrill: true });
  await (isImprovised ? reach(sites, standby, "Primary", "Serving") : reach(sites, standby, "Drill", "Drill"));
  fail(standby, clients.bank.checkSnapshot(await readSite(standby)));

  const key = `k07/drill${Math.round(standby.queue.nowMs)}`;
  await until("the drill took no writes", async () => {
    await Promise.all([
      client.deleteRange("k00", "k14"),
      callEtcd(standby, { kind: "put", key, value: "x", lease: 0 }),
    ]);
    return client.put(key, "x").then(() => "");
  });
  const { keys } = clients.timelineOf(primary);
  for (const each of [key, ETCD + key]) {
    await keys.write(each, Promise.resolve());
    await keys.delete(each, `${each}\0`, Promise.resolve());
  }
  await runFaults(sites, random.pick([0, 1_000]));
  if ((await ownHeads()) !== before) fail(standby, "the drill was archived");
  standby.count(isImprovised ? "improvisedDrill" : "drill");
}

/** Reverts the manifest. The first site must still be the primary. */
export async function endDrill(sites: Sites, clients: SiteClients): Promise<void> {
  const [primary, standby] = sites;
  useBucket(standby);
  await follow(sites);
  await untilStatus(standby, "Standby", "Following");
  await untilStatus(primary, "Primary", "Serving");
  clients.setTimeline(standby, clients.timelineOf(primary));
  clients.startWriters(standby);
}
