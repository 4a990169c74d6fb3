/**
 * The cluster of a recovery simulation. Its stores run under the real supervisor, so they survive a rejection and
 * restart by themselves.
 */
import { createAdmin, type Admin } from "@rhea/client";
import { loadConfig, type Net, type RheaError } from "@rhea/common";
import { FEATURE_LEVEL } from "@rhea/proto";
import { STORE_CONFIG, openMemoryKv, superviseStore, type RunningStore } from "@rhea/store";
import { SimEtcdPort } from "../keyspaces/etcd-port.js";
import { processEnvironment } from "../world/process-environment.js";
import { createUntil } from "../world/progress.js";
import { SimPd } from "../world/sim-pd.js";
import { SimProcess, type Incarnation } from "../world/sim-process.js";
import type { Entry } from "../world/sim-store.js";
import type { SimContext } from "../world/context.js";
import { isConverged } from "../world/invariants.js";

export const KEYSPACE = "k";
const LIMIT_MS = 200_000;

/**
 * Makes a server close its streams when it closes. The simulated network does that only when a process dies, but the
 * supervisor restarts a store within its process.
 */
function closingStreams(net: Net): Net {
  return {
    ...net,
    createServer(rules) {
      const server = net.createServer(rules);
      const streams: { close(): void }[] = [];
      return {
        unary: (method, handler) => server.unary(method, handler),
        stream: (method, handler) =>
          server.stream(method, (stream) => {
            streams.push(stream);
            handler(stream);
          }),
        listen: (address) => server.listen(address),
        close(graceMs) {
          for (const stream of streams) stream.close();
          return server.close(graceMs);
        },
      };
    },
  };
}

export class SupervisedStore extends SimProcess<RunningStore> {
  storeId = 0;
  port: SimEtcdPort | undefined;
  /** Why its process exited. */
  refusal: RheaError | undefined;
  readonly #cluster: RecoveryCluster;

  constructor(cluster: RecoveryCluster, node: string) {
    super(cluster.sim, node, 0.01);
    this.#cluster = cluster;
  }

  get engine(): RunningStore["engine"] | undefined {
    return this.running?.engine;
  }

  protected open(incarnation: Incarnation): Promise<void> {
    const { env, isOver, onFatal } = incarnation;
    const { node } = this;
    const flags = `--name ${node} --address ${node}:7410 --pd ${this.#cluster.pd.join()} --data-dir /store --engine memory --etcd.address 0.0.0.0:2379 --kept.ms 2000`;
    return superviseStore(loadConfig(STORE_CONFIG, { argv: flags.split(" "), env: {} }), {
      env: { ...env, net: closingStreams(env.net) },
      onFatal,
      fakePd: undefined,
      statusAddress: `${node}:7411`,
      shutdown: new Promise(() => undefined),
      engine: {
        observer: { onCommitted: (_group, _peer, _term, entries) => this.#cluster.onEntries?.(this, entries) },
      },
      openKv: (directory) => openMemoryKv({ disk: env.disk, directory, rewriteBytes: 256 * 1024 }),
      openEtcdPort: (address, authenticator) => {
        const port = (this.port = new SimEtcdPort(node, incarnation, authenticator, [KEYSPACE]));
        return Promise.resolve({ address, close: (graceMs) => port.close(graceMs) });
      },
      onRunning: (running) => {
        if (isOver()) return;
        this.running = running;
        this.storeId = running?.storeId ?? this.storeId;
      },
    });
  }

  protected onFailure(error: RheaError): void {
    // The simulated disk cannot move files between directories, so a stale store exits instead of starting over.
    if (error.code === "STALE_IDENTITY" || error.message.startsWith("EXDEV")) this.refusal = error;
    else this.#cluster.sim.onViolation(error);
  }
}

class PdMember extends SimPd {
  protected override onFailure(error: RheaError): void {
    // The text is raft's, from `group-admin.ts`: the leader lacks an entry that this member has committed.
    const isStale = error.code === "STALE_IDENTITY" || error.message.includes("two histories");
    if (!isStale) super.onFailure(error);
  }
}

export class RecoveryCluster {
  readonly sim: SimContext;
  readonly pd: readonly string[];
  readonly admin: Admin;
  members: SimPd[];
  /** Without the lost ones. */
  stores: SupervisedStore[] = [];
  readonly lost: SupervisedStore[] = [];
  /** A store is about to apply entries. */
  onEntries: ((store: SupervisedStore, entries: readonly Entry[]) => void) | undefined;
  readonly #repair: "pd" | "operator";

  constructor(sim: SimContext, memberCount = 1) {
    this.sim = sim;
    this.#repair = sim.random.pick(["pd", "operator"] as const);
    this.members = Array.from({ length: memberCount }, (_, i) => this.#startMember(i + 1));
    this.pd = this.members.map(({ address }) => address);
    this.admin = createAdmin({ pd: this.pd }, processEnvironment(sim, "admin"));
  }

  /** Adds stores up to `count`, and waits until all regions are fully replicated. */
  async grow(count: number): Promise<void> {
    while (this.stores.length < count) {
      const store = new SupervisedStore(this, `s${this.stores.length + this.lost.length + 1}`);
      this.stores.push(store);
      store.start();
    }
    const isUpgraded = (): boolean => this.stores.every(({ engine }) => engine?.featureLevel === FEATURE_LEVEL);
    await this.until("not replicated", () => isConverged(this.stores, "members") || (isUpgraded() ? "" : "old level"));
  }

  lose(stores: readonly SupervisedStore[]): void {
    for (const store of stores) store.crash();
    this.lost.push(...stores);
    this.stores = this.stores.filter((store) => !stores.includes(store));
  }

  /** Replaces all PD members with an empty one. */
  replacePd(): void {
    for (const member of this.members) member.kill();
    this.members = [this.#startMember(1)];
  }

  /** Advances virtual time until `missing` answers "". Throws the simulation's first violation. */
  async until(what: string, missing: () => string | Promise<string>): Promise<void> {
    const { queue, violations } = this.sim;
    await createUntil(queue, violations)(LIMIT_MS, what, missing);
    if (violations[0] !== undefined) throw violations[0];
  }

  /** Advances virtual time until the call has ended. */
  async finish<T>(call: Promise<T>): Promise<T> {
    const ended = call.then(
      () => "",
      () => "",
    );
    await this.until("a call did not end", () => ended);
    return call;
  }

  async advance(ms: number): Promise<void> {
    await this.sim.queue.runUntil(this.sim.queue.nowMs + ms);
  }

  #startMember(ordinal: number): SimPd {
    const member = new PdMember({ ...this.sim, settings: { repair: this.#repair }, clusterId: 1 }, ordinal);
    member.start();
    return member;
  }
}
