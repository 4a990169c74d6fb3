/**
 * The watchers of a watch simulation: slow and fast ones, and some that leave at any event and come back as another
 * client. They record events for `checkWatches`. A watch that resumes from its position continues the same segment, in
 * which no event may be missing or repeated. Only a COMPACTED error starts a new segment, and it is a violation without
 * `mayBeCompacted`.
 */
import { InvariantError, RheaError, sleep, type Scheduler } from "@rhea/common";
import { CompactedError, createClient, type RheaClient, type Watch, type WatchOptions } from "@rhea/client";
import { createProcessTime } from "@rhea/testkit";
import { randomKey } from "../world/clients.js";
import type { SimContext } from "../world/context.js";
import { processEnvironment } from "../world/process-environment.js";
import type { SeenEvent, Observation, Segment } from "./checker.js";

/** A watch may fail to begin with these while the cluster is damaged. */
const RETRYABLE: ReadonlySet<string> = new Set(["DEADLINE_EXCEEDED", "LEADER_NOT_AVAILABLE", "SERVER_BUSY"]);

export interface WatcherOptions {
  readonly name: string;
  readonly pd: readonly string[];
  readonly isOfAllKeys: boolean;
  readonly withPrevious: boolean;
  /** False: the changelog holds all that happens in the simulation. */
  readonly mayBeCompacted: boolean;
}

function drawTarget({ random }: SimContext, isOfAllKeys: boolean): [WatchOptions, Observation["covers"]] {
  const [start = "", end = ""] = [randomKey(random), `${randomKey(random)}/c3`].sort();
  const prefix = isOfAllKeys ? "" : randomKey(random).slice(0, random.between(2, 3));
  const one = randomKey(random);
  const byPrefix: [WatchOptions, Observation["covers"]] = [{ prefix }, (key) => key.startsWith(prefix)];
  if (isOfAllKeys) return byPrefix;
  return random.pick<typeof byPrefix>([
    byPrefix,
    [{ key: one }, (key) => key === one],
    [{ range: { start, end } }, (key) => start <= key && key < end],
    [{ range: { start } }, (key) => start <= key],
  ]);
}

export class Watcher implements Observation {
  readonly name: string;
  readonly covers: Observation["covers"];
  readonly withPrevious: boolean;
  readonly segments: Segment[] = [];
  /** Calls of `onProgress`. */
  progressCount = 0;
  /** From now on it neither delays nor leaves. */
  isSteady = false;
  readonly #sim: SimContext;
  readonly #options: WatcherOptions;
  readonly #target: WatchOptions;
  readonly #scheduler: Scheduler;
  /** Chances at each event. */
  readonly #probabilities: { readonly delays: number; readonly leaves: number };
  #client: RheaClient | undefined;
  #incarnations = 0;
  #isClosed = false;

  constructor(sim: SimContext, options: WatcherOptions) {
    const { queue, random } = sim;
    this.#sim = sim;
    this.#options = options;
    this.name = options.name;
    this.withPrevious = options.withPrevious;
    [this.#target, this.covers] = drawTarget(sim, options.isOfAllKeys);
    this.#scheduler = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 }).scheduler;
    this.#probabilities = { delays: random.pick([0, 0, 0.02, 0.2]), leaves: random.pick([0, 0.02, 0.1]) };
  }

  /** The network node of its current client. */
  get node(): string {
    return `${this.name}-${this.#incarnations}`;
  }

  start(): void {
    this.#keepWatching().catch((thrown: unknown) => {
      const { code, message } = RheaError.from(thrown);
      if (!this.#isClosed) this.#sim.onViolation(new InvariantError(`${this.name} ends with ${code}: ${message}`));
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#client?.close();
  }

  async #keepWatching(): Promise<void> {
    const { queue, random, count } = this.#sim;
    let from: string | undefined;
    let segment: Segment | undefined;
    while (!this.#isClosed) {
      const requestedMs = queue.nowMs;
      try {
        const watch = await this.#open(from);
        if (watch === undefined) continue;
        if (segment === undefined) {
          // The oldest position may lie before the first watch in a region that others have watched.
          segment = { notBeforeMs: from === undefined ? requestedMs : 0, sinceMs: queue.nowMs, events: new Map() };
          this.segments.push(segment);
        }
        await this.#follow(watch, segment);
        from = watch.position;
        count("resumed");
        await this.#client?.close();
        this.#client = undefined;
        await sleep(this.#scheduler, random.int(random.pick([10, 300, 3_000])));
      } catch (thrown) {
        if (!(thrown instanceof CompactedError && this.#options.mayBeCompacted)) throw thrown;
        if (thrown.oldest === from) throw new InvariantError("the oldest position is too old itself");
        [from, segment] = [thrown.oldest, undefined];
        count("compacted");
      }
    }
  }

  /** Undefined: try again. */
  async #open(from: string | undefined): Promise<Watch | undefined> {
    const { random } = this.#sim;
    if (this.#client === undefined) {
      this.#incarnations++;
      const env = processEnvironment(this.#sim, this.node);
      this.#client = createClient({ pd: this.#options.pd, timeoutMs: 2_000, attemptTimeoutMs: 300 }, env);
    }
    try {
      return await this.#client.watch({
        ...(from === undefined || random.chance(0.5) ? this.#target : {}),
        from,
        previous: this.withPrevious,
        atomic: random.chance(0.5) ? undefined : false,
        progressMs: random.pick([200, 1_000, 2_000]),
        onProgress: () => this.progressCount++,
      });
    } catch (thrown) {
      if (thrown instanceof RheaError && RETRYABLE.has(thrown.code)) return undefined;
      throw thrown;
    }
  }

  /** Returns when it has left. */
  async #follow(watch: Watch, { events }: Segment): Promise<void> {
    const { queue, random, later } = this.#sim;
    const { delays, leaves } = this.#probabilities;
    // Also between two events.
    if (leaves > 0)
      later(0, 6_000, () => {
        if (!this.isSteady) watch.close();
      });
    for await (const { kind, key, value, previous, revision } of watch) {
      const seen: SeenEvent = {
        kind,
        value: value?.toString(),
        previous: previous?.toString(),
        revision,
        atMs: queue.nowMs,
      };
      const name = String(key);
      events.getOrInsert(name, []).push(seen);
      // A bulk write has a hundred times the events.
      const weight = this.isSteady ? 0 : name.includes("/c") ? 0.01 : 1;
      if (random.chance(leaves * weight)) return;
      if (random.chance(delays * weight)) await sleep(this.#scheduler, random.int(random.pick([50, 1_500])));
    }
  }
}
