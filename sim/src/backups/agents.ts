/**
 * The real backup agent, in processes that get killed, on an object store that is slow and fails. All agents share one
 * repository, which outlives them, and several may run at once. An agent must survive every failure of the storage or
 * the cluster, so a rejection of its `run` is a violation.
 */
import { BackupAgent, cutSource, memoryObjectStore, objectCodec } from "@rhea/backup";
import type { CutSource, ObjectStore, Repository } from "@rhea/backup";
import { createAdmin } from "@rhea/client";
import { FEATURE_LEVEL } from "@rhea/proto";
import { processEnvironment, type ProcessEnvironment } from "../world/process-environment.js";
import type { SmallCluster } from "../world/small-cluster.js";
import type { CutFaults } from "./cut-faults.js";
import { faultyStore } from "./faulty-store.js";

const INTERVAL_MS = 200;

export class Agents {
  /** Direct access for the final checks. Only the agents' calls are delayed or fail. */
  readonly repository: Repository = { store: memoryObjectStore(), codec: objectCodec() };
  /** The share of storage calls that fail. Half of those take effect all the same. */
  failureRatio = 0;
  readonly #cluster: SmallCluster;
  readonly #faults: CutFaults;
  readonly #running: { readonly env: ProcessEnvironment; readonly agent: BackupAgent }[] = [];
  readonly #intervalMs: number;
  #started = 0;

  constructor(cluster: SmallCluster, faults: CutFaults, intervalMs = INTERVAL_MS) {
    this.#intervalMs = intervalMs;
    this.#cluster = cluster;
    this.#faults = faults;
  }

  get statuses(): ReturnType<BackupAgent["status"]>[] {
    return this.#running.map(({ agent }) => agent.status());
  }

  /** Starts an agent beside those that run. */
  start(): void {
    const { random, onViolation } = this.#cluster;
    const env = processEnvironment(this.#cluster, `agent${++this.#started}`);
    const baseIntervalMs = random.pick([1_000, 60_000]);
    const { signal } = new AbortController();
    const agent = new BackupAgent({
      env,
      repository: { ...this.repository, store: this.#faultyStore(env) },
      cuts: this.#countingCuts(env),
      readMetadata: async () => ({
        timeMs: env.clock.wallMs(),
        featureLevel: FEATURE_LEVEL,
        config: {},
        timestamp: "1",
      }),
      signal,
      intervalMs: this.#intervalMs,
      schedule: (afterMs) => afterMs + baseIntervalMs,
      retentionMs: 3_600_000,
    });
    this.#running.push({ env, agent });
    agent.run().catch(onViolation);
  }

  killAll(): void {
    for (const { env } of this.#running.splice(0)) env.kill();
  }

  pause(durationMs: number): void {
    this.#running[0]?.env.pause(durationMs);
  }

  #countingCuts(env: ProcessEnvironment): CutSource {
    const { pd, random, count } = this.#cluster;
    const admin = createAdmin({ pd, timeoutMs: 2_000 }, env);
    // Without retries, incomplete cuts reach the repository too.
    const source = cutSource({
      admin,
      env: { ...env, net: this.#faults.wrap(env) },
      retryMs: random.pick([0, 0, 1_000]),
    });
    return {
      async take(signal) {
        const cut = await source.take(signal);
        const read: typeof cut.read = (region, sinceRevision) => {
          count(sinceRevision === undefined ? "fullCopy" : "incrementalCopy");
          return cut.read(region, sinceRevision);
        };
        // The oracles need the exact instant of a cut, which only the agent's clock has: the stores' clocks drift.
        return { ...cut, read, storeTimesMs: [] };
      },
    };
  }

  #faultyStore({ scheduler }: ProcessEnvironment): ObjectStore {
    return faultyStore(this.#cluster, this.repository.store, { scheduler, failureRatio: () => this.failureRatio });
  }
}
