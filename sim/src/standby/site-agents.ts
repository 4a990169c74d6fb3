/**
 * The real agent of one site, in processes that are killed or paused at a chosen step. A step is a kind of request to
 * the bucket or the cluster in one role, such as `Demoting put manifests`. Each is counted as `step NAME`, and as
 * `kill NAME` or `pause NAME` if a fault hit it.
 */
import { setMaxListeners } from "node:events";
import { SiteAgent, cutSource, memoryScratch, type Repository } from "@rhea/backup";
import { createClient } from "@rhea/client";
import { faultyStore } from "../backups/faulty-store.js";
import { processEnvironment, type ProcessEnvironment } from "../world/process-environment.js";
import type { SmallCluster } from "../world/small-cluster.js";
import { observedNet } from "./agent-steps.js";

const INTERVAL_MS = 500;
/** One seed in this many lets the same agent repeat a failed switchover. */
const PATIENT_SEEDS = 25;
/** The writes of a change of roles. They come last, and must not find all faults spent. */
const DECISIVE_STEP =
  /^(Demoting|Promoting|Fenced|Drill) (put|record|FENCE|CMD|Set|Raise)|record (Promoting|Fenced)|SetRestore/;
const WRITE_STEP = /record|FENCE_|CMD_MIRROR|Place|put sites/;

/** The site's manifest. */
interface Flags {
  readonly isStandby: boolean;
  readonly isDrill?: boolean | undefined;
  readonly failoverFromEpoch?: number | undefined;
}

interface AgentProcess {
  readonly env: ProcessEnvironment;
  readonly agent: SiteAgent;
}

export class SiteAgents {
  /** See `faultyStore`. */
  failureRatio = 0;
  /** Replaces options of the agents that start from now on. */
  overrides: Partial<ConstructorParameters<typeof SiteAgent>[0]> = {};
  flags: Flags = { isStandby: false };
  readonly #cluster: SmallCluster;
  readonly #repository: Repository;
  #current: AgentProcess | undefined;
  #started = 0;
  #isStopped = true;
  #aim: { faults: number; readonly seen: Map<string, number> } | undefined;

  constructor(cluster: SmallCluster, repository: Repository) {
    this.#cluster = cluster;
    this.#repository = repository;
  }

  get status(): ReturnType<SiteAgent["status"]>["standby"] {
    return this.#current?.agent.status().standby;
  }

  /** Replaces the agent, as an edit of the manifest does. */
  restart(flags = this.flags): void {
    this.stop();
    this.flags = flags;
    this.#isStopped = false;
    this.#start();
  }

  /** Like `restart`, but the old agent runs on, as on a node that is cut off from Kubernetes. Returns that agent. */
  startAnother(flags: Flags): SiteAgent | undefined {
    const old = this.#current?.agent;
    this.#current = undefined;
    this.restart(flags);
    return old;
  }

  stop(): void {
    this.#current?.env.kill();
    this.#current = undefined;
    this.#isStopped = true;
  }

  /** Stops the agent in good order, as SIGTERM does. */
  async shutDown(): Promise<void> {
    await this.#current?.agent.writeLastPoint();
    this.stop();
  }

  /** Hits up to this many of the coming steps. A step's chance falls as it recurs, or polling would get most faults. */
  aim(faults: number): void {
    this.#aim = { faults, seen: new Map() };
  }

  #start(): void {
    if (this.#isStopped || this.#current !== undefined) return;
    const { random, pd, onViolation } = this.#cluster;
    const name = `agent${++this.#started}`;
    const own = processEnvironment(this.#cluster, name);
    const onRequest = (request: string): void => {
      if (this.#current?.env === env) this.#onStep(env, `${this.status?.role ?? "Starting"} ${request}`);
    };
    const env = { ...own, net: observedNet(own.net, onRequest), logger: own.logger.child({ process: name }) };
    const store = faultyStore(this.#cluster, this.#repository.store, {
      scheduler: env.scheduler,
      failureRatio: () => this.failureRatio,
      onRequest: (method, object) => onRequest(`${method} ${object.replace(/\/.*/, "")}`),
    });
    const client = createClient({ pd, forRestore: true, timeoutMs: 3_000, attemptTimeoutMs: 500 }, env);
    const baseIntervalMs = random.pick([2_000, 600_000, 600_000]);
    const { signal } = new AbortController();
    setMaxListeners(0, signal); // many requests wait on it at once
    const agent = new SiteAgent({
      ...this.flags,
      env,
      repository: { ...this.#repository, store },
      connect: async () => client,
      scratch: memoryScratch(),
      cuts: cutSource({ admin: client.admin, env, retryMs: random.pick([0, 1_000]) }),
      async readMetadata() {
        const { config, featureLevel } = await client.admin.clusterInfo();
        const timeMs = env.clock.wallMs();
        return { timeMs, featureLevel, config: config ?? {}, timestamp: String(await client.getTimestamp()) };
      },
      signal,
      intervalMs: INTERVAL_MS,
      schedule: (afterMs) => afterMs + baseIntervalMs,
      retentionMs: 3_600_000,
      ...this.overrides,
    });
    this.#current = { env, agent };
    agent.run().catch(onViolation);
  }

  #onStep(env: ProcessEnvironment, step: string): void {
    const { seed, queue, random, count, later } = this.#cluster;
    count(`step ${step}`);
    // A new agent does not wait a minute after a failed switchover, which would take most of the simulation's time.
    if (seed % PATIENT_SEEDS !== 0 && this.status?.message.includes("the switchover failed") === true) {
      this.#current = undefined;
      count("failedSwitchover");
      later(100, 500, () => {
        env.kill();
        this.#start();
      });
      return;
    }
    const aim = this.#aim;
    if (aim === undefined || aim.faults === 0) return;
    const times = (aim.seen.get(step) ?? 0) + 1;
    aim.seen.set(step, times);
    if (
      !random.chance(DECISIVE_STEP.test(step) ? 0.1 / times : WRITE_STEP.test(step) ? 0.04 / times : 0.01 / times ** 2)
    )
      return;
    aim.faults--;
    this.#current = undefined;
    // The request is lost, or only its response.
    const delayMs = random.pick([0, 0.5, 10]) * random.fraction();
    const pauseMs = random.chance(0.3) ? random.between(200, 4_000) : 0;
    const fault = `${pauseMs === 0 ? "kill" : "pause"} ${step}`;
    count(fault);
    env.logger.log("info", fault, { pauseMs });
    queue.plan(delayMs, () => (pauseMs === 0 ? env.kill() : env.pause(pauseMs)));
    // A paused agent wakes with its old flags, and runs beside its successor for a while.
    later(pauseMs + 200, pauseMs + 1_500, () => env.kill());
    later(10, 300, () => this.#start());
  }
}
