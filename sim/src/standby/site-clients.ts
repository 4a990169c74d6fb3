/**
 * Clients that call both sites all the time, whichever is the primary. Unlike those of the other simulations, they can
 * be checked across a forced failover, which loses writes.
 */
import { createClient, type RheaClient } from "@rhea/client";
import { InvariantError, RheaError, sleep } from "@rhea/common";
import { TransactionWorkload } from "@rhea/linearizability";
import { randomKey } from "../world/clients.js";
import { processEnvironment, type ProcessEnvironment } from "../world/process-environment.js";
import { AcknowledgedKeys } from "./acknowledged-keys.js";
import { ETCD, EXPIRING, callEtcd } from "./contents.js";
import type { Site, Sites } from "./sites.js";

const ACCOUNTS = ["k02", "k08", "k14", "k20"];
const TRANSACTIONS = ["atomicTransfer", "atomicAppend", "atomicAudit", "scanAppend", "tokenTransfer"] as const;
/** A key must last this share of its TTL, because the stores' clocks drift. */
const TTL_RATIO = 0.95;

type Work = (site: Site, client: RheaClient) => Promise<unknown>;

/** What was acknowledged since the start, or since a forced failover. */
export class Timeline {
  readonly keys = new AcknowledgedKeys();
  readonly keyspaces = new AcknowledgedKeys();
  readonly expiring = new Map<string, { readonly earliestEndMs: number; isGone: boolean }>();
  /** Another has replaced it, so its counters may be behind. */
  isSuperseded = false;
  /** Its site cannot know of the other's failover, or is in a drill, so the fences of both may be open. */
  mayOverlap = false;
  /** Its counters are discarded. */
  isDrill = false;
  /** Its site has started after the other's failover, so it must serve nobody. */
  hasReturned = false;
}

export class SiteClients {
  operations = 0;
  completed = 0;
  readonly bank: TransactionWorkload;
  readonly #timelines: Map<Site, Timeline>;
  readonly #writers = new Map<Site, ProcessEnvironment>();
  readonly #processes: ProcessEnvironment[] = [];
  readonly #isAlone: boolean;
  /** By counter: the highest number that a client has received, and from where. */
  readonly #highest = new Map<string, { readonly value: bigint; readonly site: Site }>();
  #names = 0;

  /** `isAlone`: false if `history-clients.ts` checks the keyspace, the sequences and the locks instead. */
  constructor(sites: Sites, isAlone: boolean) {
    const [first] = sites;
    const timeline = new Timeline();
    this.#timelines = new Map(sites.map((site) => [site, timeline]));
    this.#isAlone = isAlone;
    const { clock } = processEnvironment(first, "bank");
    this.bank = new TransactionWorkload({ prefixes: ACCOUNTS, clock, choose: first.random.int });
  }

  timelineOf(site: Site): Timeline {
    return this.#timelines.get(site) ?? new Timeline();
  }

  setTimeline(site: Site, timeline: Timeline): void {
    this.#timelines.set(site, timeline);
  }

  /** Names a counter whose highest number is not from this site; empty if there is none. */
  counterNotFrom(site: Site): string {
    return [...this.#highest].find(([, highest]) => highest.site !== site)?.[0] ?? "";
  }

  /** These change no key. */
  startCounters(at: Site): void {
    this.#start(at, [[400, (site, client) => this.#take(site, "timestamp", client.getTimestamp())]]);
    if (!this.#isAlone) return;
    this.#start(at, [
      [
        600,
        (site, client) =>
          this.#take(
            site,
            "sequence",
            client.getSequence("k05/s").then(({ start }) => start),
          ),
      ],
      [900, (site, client) => this.#take(site, "fencing token", takeToken(client))],
    ]);
  }

  startWriters(at: Site): void {
    const name = `bank${this.#names++}`;
    const env = this.#start(at, [
      [900, (site, client) => this.#transact(site, name, client)],
      [300, (site, client) => this.#writeKey(site, client)],
      [900, (site, client) => this.#useTtl(site, client)],
      [4_000, (site, client) => this.#changeKeyspaces(site, client)],
    ]);
    this.#writers.set(at, env);
  }

  stopWriters(site: Site): void {
    this.#writers.get(site)?.kill();
  }

  stop(): void {
    for (const env of this.#processes) env.kill();
  }

  #start(site: Site, loops: readonly (readonly [maxPauseMs: number, Work])[]): ProcessEnvironment {
    const env = processEnvironment(site, `client${this.#names++}`);
    const client = createClient({ pd: site.pd, timeoutMs: 1_500, attemptTimeoutMs: 400 }, env);
    const repeat = async (maxPauseMs: number, work: Work): Promise<void> => {
      for (;;) {
        await sleep(env.scheduler, site.random.between(1, maxPauseMs));
        this.operations++;
        try {
          await work(site, client);
          this.completed++;
        } catch (error) {
          if (!(error instanceof RheaError) || ["INTERNAL", "INVALID_ARGUMENT"].includes(error.code)) throw error;
        }
      }
    };
    for (const [maxPauseMs, work] of loops) repeat(maxPauseMs, work).catch(site.onViolation);
    this.#processes.push(env);
    return env;
  }

  async #take(site: Site, counter: string, call: Promise<number | bigint>): Promise<void> {
    const before = this.#highest.get(counter);
    const { isDrill, hasReturned } = this.timelineOf(site);
    const value = BigInt(await call);
    if (isDrill || this.timelineOf(site).isDrill) return;
    if (hasReturned) fail(site, `the former primary issued ${counter} ${value} after its return`);
    if (before !== undefined && value <= before.value && !this.timelineOf(site).isSuperseded)
      fail(site, `${counter} ${value} follows ${before.value} of cluster ${before.site.clusterId}`);
    if (value > (this.#highest.get(counter)?.value ?? -1n)) this.#highest.set(counter, { value, site });
  }

  async #transact({ count }: Site, name: string, client: RheaClient): Promise<void> {
    const { command, outcome } = await this.bank.call({ name, client }, TRANSACTIONS);
    if (outcome === "ok") count(command);
  }

  /** Names rise, so a range between two written keys gets no new one. */
  async #writeKey(site: Site, client: RheaClient): Promise<void> {
    const { random, count } = site;
    const { keys, hasReturned } = this.timelineOf(site);
    const [prefix, number] = [`${random.pick(["k00", "k13", "k23"])}/w`, String(this.#names++).padStart(6, "0")];
    const key = prefix + number;
    const written = keys.present.filter((each) => each.startsWith(prefix));
    const [start, , end] = written.slice(random.int(written.length + 1));
    if (this.#isAlone && random.chance(0.3)) {
      const put = callEtcd(site, { kind: "put", key, value: number, lease: 0 }).then(({ revision }) => revision);
      await keys.write(ETCD + key, this.#take(site, "etcd revision", put));
    } else if (start !== undefined && end !== undefined && random.chance(0.3)) {
      await keys.delete(start, end, client.deleteRange(start, end));
      count("deleteRange");
    } else await keys.write(key, client.put(key, number));
    if (hasReturned) fail(site, "the former primary took a write after its return");
  }

  /** No key may expire early, or return once a client has seen it gone. */
  async #useTtl(site: Site, client: RheaClient): Promise<void> {
    const { queue, random, count } = site;
    const { expiring } = this.timelineOf(site);
    const recent = [...expiring].slice(-20).map(([key, state]) => ({ key, state, wasGone: state.isGone }));
    const values = await client.multiGet(recent.map(({ key }) => key));
    for (const [i, { key, state, wasGone }] of recent.entries()) {
      if (values[i] !== undefined && wasGone) fail(site, `${key} is back after it had expired`);
      if (values[i] !== undefined || wasGone) continue;
      if (queue.nowMs < state.earliestEndMs) fail(site, `${key} is gone before the end of its TTL`);
      state.isGone = true;
      count("expired");
    }
    const [key, ttlMs] = [`${randomKey(random)}${EXPIRING}${this.#names++}`, random.between(200, 2_000)];
    const earliestEndMs = queue.nowMs + TTL_RATIO * ttlMs;
    await client.put(key, "v", { ttlMs });
    expiring.set(key, { earliestEndMs, isGone: false });
  }

  async #changeKeyspaces(site: Site, { admin }: RheaClient): Promise<void> {
    // Each adds two regions to both sites, which slows the simulation down.
    if (site.seed % 5 < 3) return;
    const { keyspaces } = this.timelineOf(site);
    const [existing] = keyspaces.present;
    if (existing === undefined) {
      const name = `extra${this.#names++}`;
      await keyspaces.write(name, admin.keyspaces.create(name, {}));
      site.count("keyspaceCreated");
      return;
    }
    const found = await admin.keyspaces.describe(existing);
    if (found === undefined) return;
    await keyspaces.delete(existing, `${existing}\0`, admin.keyspaces.delete(found));
    site.count("keyspaceDeleted");
  }
}

async function takeToken(client: RheaClient): Promise<number> {
  const lock = client.lock("k18/lock", { leaseMs: 300, watchdog: false });
  await lock.lock({ timeoutMs: 1_000 });
  return lock.fencingToken;
}

/** Records a violation, unless `problem` is undefined. */
export function fail({ onViolation, clusterId, queue }: Site, problem: string | undefined): void {
  if (problem !== undefined)
    onViolation(new InvariantError(`at ${Math.round(queue.nowMs)} ms in cluster ${clusterId}: ${problem}`));
}
