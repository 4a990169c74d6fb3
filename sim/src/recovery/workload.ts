/**
 * Writes keys and draws numbers while regions split, merge and move, and checks them after a recovery. Sequences,
 * fencing tokens and etcd revisions must rise strictly, even if the recovery loses writes. Each is drawn by one call at
 * a time, so call `stop` and let the calls end before `check`.
 */
import { createClient, type RheaClient } from "@rhea/client";
import { InvariantError, sleep, type Scheduler } from "@rhea/common";
import { toBytes } from "@rhea/proto";
import { PutRequest, PutResponse } from "@rhea/proto/etcd";
import { leaders } from "../world/invariants.js";
import { processEnvironment } from "../world/process-environment.js";
import { KEYSPACE, type RecoveryCluster } from "./recovery-cluster.js";

const PREFIXES = ["a", "c", "e", "g", "m", "p", "s", "w"];

export class Workload {
  readonly #cluster: RecoveryCluster;
  /** Stays connected throughout, with routes to regions that may be lost. */
  readonly #client: RheaClient;
  readonly #scheduler: Scheduler;
  /** When each key was acknowledged. */
  readonly #written = new Map<string, number>();
  readonly #highest = new Map<string, number>();
  #count = 0;
  #isRunning = true;

  constructor(cluster: RecoveryCluster) {
    const env = processEnvironment(cluster.sim, "client");
    this.#cluster = cluster;
    this.#scheduler = env.scheduler;
    this.#client = createClient({ pd: cluster.pd, timeoutMs: 1_000 }, env);
  }

  async start(): Promise<void> {
    const cluster = this.#cluster;
    const { random } = cluster.sim;
    await cluster.finish(cluster.admin.keyspaces.create(KEYSPACE, {}, { timeoutMs: 60_000 }));
    void this.#repeat(60, () => this.#put());
    void this.#repeat(200, () => this.#drawNumbers(random.pick(PREFIXES)));
    void this.#repeat(200, () => this.#putInKeyspace());
    void this.#repeat(200, () => this.#changeRegion());
  }

  stop(): void {
    this.#isRunning = false;
  }

  /** Every region serves, no counter has gone back, and all writes acknowledged before `safeMs` exist. */
  async check(safeMs: number): Promise<void> {
    const cluster = this.#cluster;
    for (const prefix of PREFIXES) await cluster.until("no numbers", () => this.#drawNumbers(prefix).then(() => ""));
    await cluster.until("the keyspace does not serve", () => this.#putInKeyspace().then(() => ""));
    const found = new Set(
      (await cluster.finish(this.#client.scan({ timeoutMs: 30_000 }))).map(({ key }) => key.toString()),
    );
    const safe = [...this.#written].filter(([, atMs]) => atMs < safeMs);
    if (safe.length === 0) throw new InvariantError("nothing was written before the disaster");
    const [key, atMs] = safe.find(([one]) => !found.has(one)) ?? [];
    if (key !== undefined) throw new InvariantError(`${key} is lost, written at ${atMs ?? 0} ms, before ${safeMs} ms`);
  }

  async #repeat(pauseMs: number, call: () => Promise<unknown>): Promise<void> {
    while (this.#isRunning) {
      await call().catch(() => this.#cluster.sim.count("failedCalls"));
      await sleep(this.#scheduler, pauseMs);
    }
  }

  async #put(): Promise<void> {
    const { random, queue } = this.#cluster.sim;
    const key = `${random.pick(PREFIXES)}${this.#count++}`;
    await this.#client.put(key, "v");
    this.#written.set(key, queue.nowMs);
  }

  async #drawNumbers(prefix: string): Promise<void> {
    this.#requireRising(`sequence ${prefix}`, (await this.#client.getSequence(prefix, 1)).start);
    const lock = this.#client.lock(prefix, { leaseMs: 1_000, watchdog: false });
    await lock.lock({ timeoutMs: 1_000 });
    if (lock.fencingToken > 0) this.#requireRising(`token ${prefix}`, lock.fencingToken);
    await lock.unlock();
  }

  async #putInKeyspace(): Promise<void> {
    const { stores, sim } = this.#cluster;
    const response = await new Promise<Uint8Array>((resolve, reject) => {
      const onEnd = (): void => reject(new InvariantError("the put failed"));
      const rpc = sim.random.pick(stores).port?.call(KEYSPACE, "KV/Put", { onMessage: resolve, onEnd });
      rpc?.send(toBytes(PutRequest, { key: Buffer.from("k") }));
      this.#scheduler.setTimer(1_000, onEnd);
    });
    this.#requireRising("etcd revision", PutResponse.decode(response).header?.revision ?? 0);
  }

  #requireRising(name: string, value: number): void {
    const before = this.#highest.get(name) ?? -1;
    if (value <= before) this.#cluster.sim.onViolation(new InvariantError(`${name} went from ${before} to ${value}`));
    this.#highest.set(name, value);
  }

  async #changeRegion(): Promise<unknown> {
    const { stores, admin, sim } = this.#cluster;
    const splitKey = sim.random.pick(PREFIXES);
    const region = leaders(stores).findLast(({ descriptor }) => descriptor.start < splitKey);
    if (region === undefined) return undefined;
    const { regionId, descriptor } = region;
    const fromStoreId = sim.random.pick(descriptor.peers).storeId;
    const kinds = [{ kind: "split", splitKey }, { kind: "merge" }, { kind: "replace-peer", fromStoreId }] as const;
    return admin.addOperation({ ...sim.random.pick(kinds), regionId }, { timeoutMs: 500 });
  }
}
