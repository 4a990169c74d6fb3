/**
 * The fault injector (Jepsen's nemesis) of store simulations. Faults may overlap, and outages end by themselves. A
 * rolled-back disk or a drain can end a store permanently, and the caller must then replace it.
 */
import { ADMIN_FAULTS } from "./admin-faults.js";
import { FigureEight } from "./figure-eight.js";
import { pinOrRemove } from "./learners.js";
import type { SimStore } from "./sim-store.js";
import { WHOLE_CLUSTER_FAULTS } from "./cluster-faults.js";
import { randomLeader, mayTakeDown, type SimCluster } from "./sim-cluster.js";
import { STORE_FAULTS } from "./store-faults.js";

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS, ...WHOLE_CLUSTER_FAULTS };

/** Every run does each of these at least once. */
const ALWAYS = ["crash", "partition", "move", "transfer"] as const;
const WEIGHTED_FAULTS = [
  ...["crash", "crash", "kill", "partition", "partition", "oneWay", "reset", "pause", "slowDisk", "loss"],
  ...["transfer", "move", "move", "split", "busySplit", "busySplit", "clockJump", "drain", "merge", "merge"],
  ...["stormyLeader", "stormyLeader", "storm", "storm", "figureEight", "figureEight", "diskError"],
  ...["siteRestart", "oldDisk", "copiedDisk", "emptyPd", "pdDown", "pdPause", "pdCut"],
] as const;
/** For runs that focus on lost or rolled-back disks, because those faults begin only in a healthy cluster. */
const MILD_FAULTS = ["crash", "move", "transfer", "pdDown", "split"] as const;

export class Nemesis {
  readonly #cluster: SimCluster;
  readonly #hasLeaderChurn: boolean;
  readonly #isSplitting: boolean;
  readonly #figureEight: FigureEight;
  /** The last term in which each store led each group, by `node/group`. */
  readonly #ledTerms = new Map<string, number>();
  #isActive = false;
  #stormUntilMs = 0;

  /** `hasLeaderChurn`: election storms recur, in which each new leader is isolated. */
  constructor(cluster: SimCluster, hasLeaderChurn: boolean) {
    this.#cluster = cluster;
    this.#hasLeaderChurn = hasLeaderChurn;
    this.#isSplitting = cluster.focus === "splits" || cluster.random.chance(0.4);
    this.#figureEight = new FigureEight(cluster, { waitLimitMs: 3_500, stayMs: [100, 600] });
  }

  /** The faults that each run must have, and this one has not had yet. */
  get missingFaults(): (typeof ALWAYS)[number][] {
    return ALWAYS.filter((fault) => this.#cluster.counts[fault] === undefined);
  }

  start(): void {
    const { random, focus } = this.#cluster;
    const often =
      focus === "oldDisks" || focus === "copiedDisks" || focus === "emptyPd" ? MILD_FAULTS : WEIGHTED_FAULTS;
    this.#isActive = true;
    this.#repeat(100, 900, () => {
      // A scenario is not disturbed, most of the time.
      if (this.#figureEight.isRunning && !random.chance(0.05)) return;
      this.#do(random.pick(this.missingFaults.length > 0 && random.chance(0.5) ? this.missingFaults : often));
    });
    if (this.#hasLeaderChurn)
      this.#repeat(2_000, 4_000, () => {
        if (!this.#figureEight.isRunning) this.#do(random.chance(0.5) ? "storm" : "figureEight");
      });
    if (this.#isSplitting) this.#repeat(50, 500, () => this.#do("busySplit"));
    if (focus === "emptyPd") this.#repeat(2_000, 5_000, () => this.#do("emptyPd"));
    if (focus === "learners") this.#repeat(500, 3_000, () => pinOrRemove(this.#cluster));
    if (focus === "oldDisks") this.#repeat(300, 3_000, () => this.#do("oldDisk"));
    if (focus === "copiedDisks") this.#repeat(300, 3_000, () => this.#do("copiedDisk"));
  }

  /** Ends all faults: starts what is down, heals the network, waits for nothing. */
  stop(): void {
    const { net, partitions, stores, members, later } = this.#cluster;
    this.#isActive = false;
    Object.assign(net.faults, { lossRatio: 0, duplicateRatio: 0, reorderRatio: 0, tailRatio: 0 });
    this.#figureEight.end();
    partitions.healAll();
    for (const one of [...stores(), ...members]) one.heal();
    // Start everything again later, because an already scheduled restart may still take a process down.
    later(5_000, 5_000, () => {
      for (const one of [...stores(), ...members]) one.start();
    });
  }

  /** Called for every new leader: during an election storm it is isolated. */
  onLeader(store: SimStore, groupId: number, term: number): void {
    const { queue, random } = this.#cluster;
    this.#ledTerms.set(`${store.node}/${groupId}`, term);
    this.#figureEight.onLeader(store.node, groupId, term);
    if (!this.#isStorm) return;
    // At once: before even the entry that begins its term has left.
    if (random.chance(0.5)) this.#isolate(store);
    else queue.plan(random.fraction() ** 2 * 30, () => this.#isolate(store));
  }

  /** Called for every commit, with the least term among its entries. */
  onCommitted(store: SimStore, groupId: number, term: number): void {
    this.#figureEight.onCommitted(store.node, groupId, term);
    // It commits what an earlier leader wrote: the moment at which counting replicas would be wrong.
    const isOld = term < (this.#ledTerms.get(`${store.node}/${groupId}`) ?? 0);
    if (!this.#isStorm || !isOld || this.#cluster.random.chance(0.3)) return;
    this.#cluster.count("cutAtOldCommit");
    this.#isolate(store);
  }

  get #isStorm(): boolean {
    return this.#isActive && this.#cluster.queue.nowMs <= this.#stormUntilMs;
  }

  #repeat(fromMs: number, toMs: number, run: () => void): void {
    if (!this.#isActive) return;
    run();
    this.#cluster.later(fromMs, toMs, () => this.#repeat(fromMs, toMs, run));
  }

  #do(fault: (typeof WEIGHTED_FAULTS)[number]): void {
    if (fault === "storm") this.#beginStorm();
    else if (fault === "figureEight") this.#beginScenario();
    else FAULTS[fault](this.#cluster);
  }

  /**
   * New leaders lose their followers within milliseconds, repeatedly, and come back with entries that nobody else has.
   */
  #beginStorm(): void {
    const { queue, random, net, count } = this.#cluster;
    this.#stormUntilMs = queue.nowMs + random.between(1_500, 3_000);
    Object.assign(net.faults, { lossRatio: 0.1, tailRatio: 0.1 });
    count("storm");
    queue.plan(this.#stormUntilMs - queue.nowMs, () => Object.assign(net.faults, { lossRatio: 0, tailRatio: 0.01 }));
  }

  #beginScenario(): void {
    const at = randomLeader(this.#cluster);
    if (at === undefined || !mayTakeDown(this.#cluster) || !this.#cluster.partitions.isClear) return;
    this.#cluster.count("figureEight");
    this.#figureEight.begin(at.regionId, at.store.node);
  }

  #isolate({ node }: SimStore): void {
    const { random, stores, partitions, later } = this.#cluster;
    const reachable = random.chance(0.2) ? random.pick(stores()) : undefined;
    const others = stores().flatMap((other) => (other === reachable ? [] : other.node));
    later(150, 900, partitions.isolate(node, others));
  }
}
