/**
 * Damages the tables and manifests of running stores under a checked load. `RHEA_DAMAGES` sets how often. The stores
 * have no cache and a slow scrubber, and the damaged one leads, so that reads meet the damage first.
 */
import assert from "node:assert/strict";
import { readFileSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { RheaClient } from "@rhea/client";
import { DAMAGE_KINDS, createRandom, damageFile, folderPerTest, type SimRandom } from "@rhea/testkit";
import { OwnedKeys } from "./consistency/owned-keys.js";
import { HandCluster } from "./harness/hand-cluster.js";
import { until, type Running } from "./harness/process.js";

const DAMAGES = Number(process.env["RHEA_DAMAGES"] ?? 200);
const CLIENTS = 4;
const STEPS = 15;
const STORE_FLAGS = [
  ...["--leveldb.cache-bytes", "0", "--leveldb.write-buffer-bytes", "65536", "--leveldb.scrub-rate-bytes", "65536"],
  ...["--raft.tick-ms", "40", "--kept.ms", "0", "--disk.reserve-bytes", "0"],
];
const FOUND = ": this store serves no more";
/** A mapped table that is cut raises SIGBUS. An empty one cannot be mapped, which is DISK_FAILED. */
const EXITS = ["SIGKILL", "SIGBUS", 8];

class Campaign {
  readonly counts: Record<string, number> = {};
  readonly clients: readonly OwnedKeys[];
  readonly #cluster: HandCluster;
  readonly #kv: RheaClient;
  readonly #random: SimRandom;
  readonly #exits = new Map<Running, number | string>();
  /** It gets all damages until it is replaced, so that two replicas are always sound. */
  #victim = { index: 0, storeId: 0, saidBefore: 0 };

  constructor(cluster: HandCluster, kv: RheaClient, random: SimRandom) {
    [this.#cluster, this.#kv, this.#random] = [cluster, kv, random];
    const client = (n: number) => new OwnedKeys(kv, `client-${n}/`, createRandom(random.int(2 ** 31)));
    this.clients = Array.from({ length: CLIENTS }, (_, n) => client(n));
    for (const name of cluster.part("store")) this.#watch(cluster.process(name));
  }

  get #name(): string {
    return `store-${this.#victim.index}`;
  }

  /** Returns whether it has damaged a file. */
  async round(): Promise<boolean> {
    await this.untilRepaired();
    await Promise.all(this.clients.map((client) => client.fill(0.3)));
    const isManifest = this.#random.chance(0.25);
    const load = Promise.all(this.clients.map((client) => this.#load(client)));
    const isDamaged = !this.#isCondemned() && this.#damage(isManifest);
    // LevelDB reads its manifest only when it opens.
    await Promise.all([load, isDamaged && isManifest && this.#cluster.process(this.#name).stop("SIGKILL")]);
    return isDamaged;
  }

  /** Waits until all regions have three sound or unsuspecting replicas, and the victim leads them. */
  async untilRepaired(): Promise<void> {
    const isRepaired = async () => (await this.#restartIfEnded()) && (await this.#victimLeads());
    await until("the cluster is repaired", isRepaired, 90_000).catch((cause: unknown) => {
      throw new Error(`${this.#name} said:\n${this.#cluster.process(this.#name).said().slice(-4_000)}`, { cause });
    });
  }

  /** Returns whether the victim was running. */
  async #restartIfEnded(): Promise<boolean> {
    const ended = this.#cluster.process(this.#name);
    const exit = this.#exits.get(ended);
    if (exit === undefined) return true;
    assert.ok(EXITS.includes(exit), `it ended with ${exit}:\n${ended.said().slice(-4_000)}`);
    this.#count(`restarts after ${exit}`);
    this.#victim.saidBefore = 0;
    const starting = this.#cluster.start([this.#name]);
    this.#watch(this.#cluster.process(this.#name));
    await starting.catch(() => undefined); // the next call sees how it has ended
    return false;
  }

  async #victimLeads(): Promise<boolean> {
    const { admin } = this.#kv;
    const stores = (await admin.stores()).filter(({ connected }) => connected);
    const storeId = stores.findLast(({ store }) => store?.name.endsWith(this.#name))?.store?.storeId;
    if (storeId === undefined) return false;
    const { routes, health } = await admin.regions({ withHealth: true });
    const isWhole = routes.every(({ region }) => region?.peers.some((peer) => peer.storeId === storeId));
    if (!isWhole || !health.every(({ fullyReplicated }) => fullyReplicated)) return false;
    if (storeId !== (this.#victim.storeId ||= storeId)) {
      this.#count("stores replaced");
      const index = (this.#victim.index + 1) % 3;
      this.#victim = { index, storeId: 0, saidBefore: this.#cluster.process(`store-${index}`).said().length };
      return false;
    }
    if (this.#isCondemned()) return false;
    const others = routes.filter(({ leader }) => leader?.storeId !== storeId);
    // PD refuses while another operation runs.
    await Promise.allSettled(
      others.map(({ region }) =>
        admin.addOperation({ kind: "transfer-leader", regionId: region?.regionId ?? 0, storeId }),
      ),
    );
    return others.length === 0;
  }

  #isCondemned(): boolean {
    return this.#cluster.process(this.#name).said().includes(FOUND, this.#victim.saidBefore);
  }

  #watch(running: Running): void {
    void running.ended.then(({ code }) => this.#exits.set(running, code));
  }

  #count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  async #load(client: OwnedKeys): Promise<void> {
    for (let step = 0; step < STEPS; step++) await client.step();
    await client.checkAll();
  }

  /** Larger tables are chosen more often. False if a compaction has just deleted the file. */
  #damage(isManifest: boolean): boolean {
    const directory = join(this.#cluster.dataDirOf(this.#name), "data", "leveldb");
    const kind = this.#random.pick([...DAMAGE_KINDS, "flipped bit", "zeroed sector"] as const);
    try {
      const names = isManifest
        ? [readFileSync(join(directory, "CURRENT"), "latin1").trim()]
        : readdirSync(directory).filter((name) => name.endsWith(".ldb"));
      const chances = (path: string) => Array<string>(Math.ceil(statSync(path).size / 32_768)).fill(path);
      const paths = names.flatMap((name) => chances(join(directory, name)));
      if (paths.length === 0) return false;
      damageFile(this.#random.pick(paths), kind, this.#random);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return false;
      throw error;
    }
    this.#count(`${isManifest ? "manifest" : "table"}: ${kind}`);
    return true;
  }
}

describe("a cluster whose files are damaged while it runs @long", function () {
  this.timeout(120_000 + DAMAGES * 30_000);
  const at = folderPerTest();
  let cluster: HandCluster;
  afterEach(() => cluster.close());

  it(`gives no wrong answer and loses no write in ${DAMAGES} damages (needs Rhea's build of the binding)`, async () => {
    cluster = new HandCluster(at(), "damaged", 1);
    cluster.storeFlags = STORE_FLAGS;
    const campaign = new Campaign(cluster, await cluster.open(), createRandom(Number(process.env["RHEA_TEST_SEED"])));
    await Promise.all(campaign.clients.map((client) => client.fill(0.9)));
    for (let damages = 0; damages < DAMAGES;) if (await campaign.round()) damages++;
    await campaign.untilRepaired();
    await Promise.all(campaign.clients.map((client) => client.checkAll()));

    const calls = campaign.clients.reduce((sum, client) => sum + client.calls, 0);
    console.log(
      `      ${calls} checked calls, ${JSON.stringify(campaign.counts, Object.keys(campaign.counts).sort())}`,
    );
    assert.ok((campaign.counts["stores replaced"] ?? 0) >= DAMAGES / 5, "too few damages were met");
  });
});
