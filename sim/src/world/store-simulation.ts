/**
 * A simulation that runs PD, stores, clients and a fault injector on virtual time. First chaos, then everything heals
 * and the simulation must elect, answer, replace what is lost, and converge; at the end the clients' history must be
 * linearizable.
 */
import { InvariantError, RheaError, type Logger } from "@rhea/common";
import { RaftMethods } from "@rhea/proto";
import type { SimRandom } from "@rhea/testkit";
import { Clients, createSimAdmin } from "./clients.js";
import { ConsensusChecker } from "./consensus-checker.js";
import type { Focus } from "./focus.js";
import { createLearnerReads } from "./learners.js";
import { Nemesis } from "./nemesis.js";
import { createUntil, type Until } from "./progress.js";
import { SimPd } from "./sim-pd.js";
import { SimStore, type SimStoreOptions } from "./sim-store.js";
import type { SimCluster } from "./sim-cluster.js";
import { createSimContext, outcomeOf, type Outcome } from "./context.js";
import { acknowledgementsIn } from "./acknowledgements.js";
import { checkRegionInvariants, compareReplicas, compareWithPd, isConverged } from "./invariants.js";

export interface SimulationOptions {
  /** The feature to concentrate on. Default: all of them. */
  readonly focus?: Focus | undefined;
  /** Receives the logs of all processes; default none. */
  readonly logger?: Logger;
}

export interface SimulationReport extends Outcome {
  /** How often each fault was done: crash, partition, move, ... */
  readonly faults: Readonly<Record<string, number>>;
}

const STORES = 4;
/** The first region has its replicas within this time. */
const STARTUP_LIMIT_MS = 30_000;
/** Chaos lasts at least this long, and until the clients have begun this many operations. */
const CHAOS_MS = 10_000;
const OPERATIONS = 1_000;
/** Slow simulations and unlucky nemeses need longer. */
const CHAOS_LIMIT_MS = 70_000;
const HEAL_LIMIT_MS = 90_000;

/** Runs one seed. A violation is returned in the report, not thrown. */
export async function runSimulation(seed: number, options: SimulationOptions = {}): Promise<SimulationReport> {
  const sim = new StoreSimulation(seed, options);
  await sim.chaos();
  await sim.heal();
  return sim.end();
}

class StoreSimulation {
  readonly #cluster: SimCluster;
  readonly #context: SimStoreOptions;
  readonly #nemesis: Nemesis;
  readonly #until: Until;
  #stores: SimStore[];
  #lastStore = 0;
  #checkedSecond = 0;

  constructor(seed: number, { focus, logger }: SimulationOptions) {
    const sim = createSimContext(seed, logger);
    const { queue, random, net, violations } = sim;
    net.faults.unreliable = [RaftMethods.Messages.path];
    // A third of the simulations have leader churn: leaders last for milliseconds.
    const hasLeaderChurn = random.chance(0.33);
    const learners = focus === "learners" ? 1 : 0;
    const pdSetting = { ...sim, settings: { ...drawSettings(random), learners }, clusterId: 1 };
    const members = Array.from({ length: random.pick([1, 1, 3]) }, (_, i) => new SimPd(pdSetting, i + 1));
    const pd = members.map(({ address }) => address);
    this.#context = {
      ...sim,
      safety: new ConsensusChecker(),
      pd,
      raft: hasLeaderChurn ? QUICK : drawLimits(random),
      compareMs: seed % 2 === 0 ? 500 : 0,
      onLeader: (store, groupId, term) => this.#nemesis.onLeader(store, groupId, term),
      onCommitted: (store, groupId, term) => this.#nemesis.onCommitted(store, groupId, term),
    };
    this.#stores = Array.from({ length: STORES + learners }, () => this.#addStore());
    const admin = createSimAdmin(sim, pd);
    const clients = new Clients({
      ...sim,
      pd,
      wanted: OPERATIONS,
      pauseMs: hasLeaderChurn ? 15 : 50,
      readsAnywhere: learners > 0,
    });
    this.#cluster = { ...sim, focus, copies: { learners }, members, stores: () => this.#stores, admin, clients };
    this.#nemesis = new Nemesis(this.#cluster, hasLeaderChurn);
    this.#until = createUntil(queue, violations, () => this.#afterEach());
    const countReads = learners > 0 ? createLearnerReads(this.#cluster) : undefined;
    net.tap = (from, to, path, message, isResponse) => {
      countReads?.(from, to, path, message, isResponse);
      if (!isResponse && path === RaftMethods.Messages.path) this.#tap(from, message);
    };
  }

  async chaos(): Promise<void> {
    const { queue, members, stores, clients, counts, copies } = this.#cluster;
    for (const one of [...members, ...stores()]) one.start();
    await this.#until(STARTUP_LIMIT_MS, "no first region with all its replicas", () =>
      isConverged(stores(), "members", copies),
    );
    clients.start();
    this.#nemesis.start();
    const endMs = queue.nowMs + CHAOS_MS;
    await this.#until(CHAOS_LIMIT_MS, "not enough happened", () =>
      queue.nowMs >= endMs && clients.operations >= OPERATIONS && this.#nemesis.missingFaults.length === 0
        ? ""
        : `${clients.operations} operations, faults ${JSON.stringify(counts)}`,
    );
  }

  /** Ends all faults and waits for the simulation to converge. */
  async heal(): Promise<void> {
    const { stores, admin, clients, copies } = this.#cluster;
    this.#nemesis.stop();
    clients.stop();
    await this.#until(HEAL_LIMIT_MS, "did not converge after healing", () =>
      clients.running > 0 ? `${clients.running} clients have not finished` : isConverged(stores(), "still", copies),
    );
    // Nothing moves any more: what PD knows, what stores hold and what clients read must be one.
    await this.#until(HEAL_LIMIT_MS, "PD's map is not that of the stores", async () => {
      // An older disk may be found out only now: then PD has to repair once more.
      await admin.setClusterConfig({ schedulingPaused: isConverged(stores(), "members", copies) === "" });
      return (
        isConverged(stores(), "still", copies) ||
        compareWithPd(stores(), await admin.regions(), await admin.operations())
      );
    });
    await this.#until(HEAL_LIMIT_MS, "the last reads did not end", () => clients.readAll());
    await this.#until(HEAL_LIMIT_MS, "replicas are not compared", () => compareReplicas(stores()));
  }

  /** Checks the history and stops everything. */
  async end(): Promise<SimulationReport> {
    const { members, stores, admin, clients, violations, counts } = this.#cluster;
    const problem = violations.length === 0 ? clients.check() : undefined;
    if (problem !== undefined) violations.push(new InvariantError(problem));
    await clients.close();
    admin.close();
    const compared = stores().reduce((sum, { engine }) => sum + (engine?.comparisons.counts.compared ?? 0), 0);
    if (compared > 0) counts["compared"] = compared;
    for (const one of [...stores(), ...members]) one.kill();
    return { ...outcomeOf(this.#cluster, clients, this.#context.safety.checked), faults: counts };
  }

  #addStore(): SimStore {
    return new SimStore(this.#context, `s${++this.#lastStore}`);
  }

  /**
   * Checks the votes and acknowledgements that a store sends. A rolled-back disk has forgotten earlier ones, so its
   * store must send none in the affected regions.
   */
  #tap(from: string, batch: unknown): void {
    const store = this.#stores.find(({ node }) => node === from);
    if (store?.mayBeLost !== true) return;
    for (const { isVote, groupId, term } of acknowledgementsIn(batch)) {
      if (store.rollback !== "known") store.acknowledgedIn.add(groupId);
      else if (store.acknowledgedIn.has(groupId)) {
        const what = `${isVote ? "votes" : "acknowledges"} in region ${groupId}, term ${term}`;
        this.#cluster.onViolation(new InvariantError(`${from} runs from an older disk and ${what}`));
      }
    }
  }

  #afterEach(): void {
    const second = Math.floor(this.#cluster.queue.nowMs / 1000);
    if (second === this.#checkedSecond) return;
    this.#checkedSecond = second;
    try {
      checkRegionInvariants(this.#stores);
      this.#replaceLost();
    } catch (error) {
      this.#cluster.onViolation(RheaError.from(error));
    }
  }

  /** Does what an operator does for a store that has ended permanently: says so to PD, and starts another one. */
  #replaceLost(): void {
    const { queue, admin, count } = this.#cluster;
    for (const lost of this.#stores) {
      if (lost.refusal === undefined) continue;
      const fresh = this.#addStore();
      this.#stores = this.#stores.map((store) => (store === lost ? fresh : store));
      fresh.start();
      count(`replaced ${lost.refusal.code}`);
      const report = (): void => {
        admin.reportDiskLost(lost.storeId, { reason: "sim" }).catch(() => queue.plan(500, report));
      };
      report();
    }
  }
}

/** Short timeouts and one entry per message: many terms, and logs that differ in small steps. */
const QUICK: SimStoreOptions["raft"] = { tickMs: 25, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 1 };

function drawLimits(random: SimRandom): SimStoreOptions["raft"] {
  if (random.chance(0.3)) return QUICK;
  return { tickMs: 100, electionTicks: 8, heartbeatTicks: 2, maxMessageBytes: random.chance(0.5) ? 4096 : 1 << 20 };
}

/**
 * Draws PD's settings. In some runs PD replaces a silent store within seconds, splits regions of a few keys, or merges
 * regions after a second.
 */
function drawSettings(random: SimRandom) {
  return {
    maxDownTimeMs: random.chance(0.3) ? 8_000 : 30 * 60_000,
    // An idle store reports every 5 s.
    disconnectedAfterMs: 6_000,
    regionMaxKeys: random.chance(0.3) ? 8 : 960_000,
    mergeAfterMs: random.chance(0.3) ? 1_000 : 30 * 60_000,
  };
}
