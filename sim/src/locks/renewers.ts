/**
 * The clients of a renewal simulation. Each key is written once and renewed for a while. It must keep its version, stay
 * for as long as any renewal promised, also in a cache, never come back, and give a watcher one put and one expiry.
 */
import { InvariantError, RheaError, sleep, type Scheduler } from "@rhea/common";
import { createClient, type Cache, type RheaClient, type Watch } from "@rhea/client";
import { createProcessTime } from "@rhea/testkit";
import { randomKey } from "../world/clients.js";
import type { SimContext } from "../world/context.js";

/** Stores' clocks run up to 1% fast, and timestamps are whole ms. */
const PROMISED_RATIO = 0.98;

interface Tracked {
  readonly key: string;
  /** The key must exist until this time. */
  promisedMs: number;
  /** When a response first showed that the key is gone. */
  goneMs: number;
  /** When the cache last dropped the key. */
  uncachedMs?: number;
  version?: string;
  readonly events: string[];
}

export class Renewers {
  operations = 0;
  completed = 0;
  readonly #sim: SimContext;
  readonly #scheduler: Scheduler;
  readonly #owner: RheaClient;
  readonly #observer: RheaClient;
  readonly #keys = new Map<string, Tracked>();
  #cache: Cache | undefined;
  #watch: Watch | undefined;
  #running = 0;

  constructor(sim: SimContext, pd: readonly string[]) {
    const { queue, random, net } = sim;
    const time = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
    const connect = (name: string): RheaClient =>
      createClient(
        { pd, timeoutMs: 60_000, attemptTimeoutMs: 300 },
        { ...time, net: net.processNet(name, time).net, rng: random },
      );
    this.#sim = sim;
    this.#scheduler = time.scheduler;
    this.#owner = connect("c0");
    this.#observer = connect("c1");
  }

  /** Opens the watch and the cache. Call it before `start`. */
  async observe(): Promise<void> {
    const watch = (this.#watch = await this.#observer.watch({ prefix: "", atomic: this.#sim.random.chance(0.5) }));
    this.#cache = await this.#observer.cache({
      prefix: "",
      onChange: (keys) => this.#onCacheChange(keys),
      onError: this.#sim.onViolation,
    });
    const record = async (): Promise<void> => {
      for await (const { key, kind } of watch) this.#keys.get(String(key))?.events.push(kind);
    };
    record().catch(this.#sim.onViolation);
  }

  /** Writes a key and renews it until `untilMs`. With `isGrouped`, another key gets its TTL, and is left to expire. */
  start(untilMs: number, isGrouped: boolean): void {
    this.#running++;
    this.#live(untilMs, isGrouped).then(() => this.#running--, this.#sim.onViolation);
  }

  /** Empty once every key has expired, and the watch and the cache have seen just that. */
  missing(): string {
    if (this.#running > 0) return `${this.#running} keys have not expired`;
    for (const { key, events, promisedMs, uncachedMs = Infinity } of this.#keys.values()) {
      if (events.join() !== "put,expire") return `${key} had the events ${events.join()}`;
      if (uncachedMs < promisedMs) return `${key} left the cache early`;
    }
    return this.#cache?.size === 0 ? "" : "the cache is not empty";
  }

  async close(): Promise<void> {
    this.#watch?.close();
    for (const client of [this.#owner, this.#observer]) await client.close();
  }

  async #live(untilMs: number, isGrouped: boolean): Promise<void> {
    const { random } = this.#sim;
    const ttlMs = random.between(300, 1_200);
    const tracked = this.#track(ttlMs);
    const write = this.#owner.atomic().put(tracked.key, "v", { ttlMs });
    if (isGrouped) write.put(this.#track(ttlMs).key, "v", { ttlMs });
    await write.commit();
    await Promise.all([this.#renewUntil(tracked, untilMs), this.#readUntilGone(tracked)]);
    await this.#renew(tracked, 60_000);
    await this.#read(tracked);
  }

  #track(ttlMs: number): Tracked {
    const { random, queue } = this.#sim;
    const key = `${randomKey(random)}/${this.#keys.size}`;
    const tracked = { key, promisedMs: queue.nowMs + ttlMs * PROMISED_RATIO, goneMs: Infinity, events: [] };
    this.#keys.set(key, tracked);
    return tracked;
  }

  async #renewUntil(tracked: Tracked, untilMs: number): Promise<void> {
    const { random, queue } = this.#sim;
    while (queue.nowMs < untilMs && tracked.goneMs === Infinity) {
      // An abandoned renewal may arrive at any later time.
      await this.#renew(tracked, random.chance(0.2) ? random.between(1, 10) : 2_000);
      await sleep(this.#scheduler, random.between(100, 500));
    }
  }

  async #renew(tracked: Tracked, timeoutMs: number): Promise<void> {
    const { random, queue, count } = this.#sim;
    const [{ key, version }, ttlMs, sentMs] = [tracked, random.between(300, 1_500), queue.nowMs];
    this.operations++;
    try {
      await this.#owner.renew(key, { ttlMs, timeoutMs, ...(version !== undefined && { version }) });
    } catch (error) {
      if (!(error instanceof RheaError) || ["CONDITION_FAILED", "INVALID_ARGUMENT"].includes(error.code)) throw error;
      count(error.code === "NOT_FOUND" ? "refused" : "abandoned");
      if (error.code === "NOT_FOUND") this.#check(tracked, sentMs, false);
      return;
    }
    count("renewed");
    tracked.promisedMs = Math.max(tracked.promisedMs, sentMs + ttlMs * PROMISED_RATIO);
    this.#check(tracked, sentMs, true);
  }

  async #readUntilGone(tracked: Tracked): Promise<void> {
    while (tracked.goneMs === Infinity) {
      await this.#read(tracked);
      await sleep(this.#scheduler, this.#sim.random.between(100, 600));
    }
  }

  async #read(tracked: Tracked): Promise<void> {
    const { random, queue } = this.#sim;
    const [{ key }, sentMs] = [tracked, queue.nowMs];
    this.operations++;
    const entry = await this.#observer.getEntry(key, { readFrom: random.pick(["leader", "any"] as const) });
    for (const seen of [entry, this.#cache?.getEntry(key)])
      if (seen !== undefined && seen.version !== (tracked.version ??= seen.version))
        throw new InvariantError(`${key} has changed its version`);
    this.#check(tracked, sentMs, entry !== undefined);
  }

  /**
   * Records when the cache drops a key. Only the last removal counts: a cache drops the keys of one atomic write
   * together when their shared TTL ends, and restores a key when it learns of its first renewal.
   */
  #onCacheChange(keys: readonly Buffer[]): void {
    for (const key of keys.map(String)) {
      const tracked = this.#keys.get(key);
      if (tracked !== undefined && this.#cache?.has(key) === false) tracked.uncachedMs = this.#sim.queue.nowMs;
    }
  }

  /** Takes the response to a request that was sent at `sentMs`. */
  #check(tracked: Tracked, sentMs: number, exists: boolean): void {
    this.completed++;
    if (!exists) tracked.goneMs = Math.min(tracked.goneMs, this.#sim.queue.nowMs);
    const { key, goneMs, promisedMs } = tracked;
    if (exists && sentMs > goneMs) throw new InvariantError(`${key} is back after it had expired`);
    if (goneMs < promisedMs) throw new InvariantError(`${key} was gone ${Math.ceil(promisedMs - goneMs)} ms early`);
  }
}
