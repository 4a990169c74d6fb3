/**
 * The fault injector (Jepsen's nemesis) of raft simulations: network, disk, clock and process faults, and membership
 * changes. Outages end by themselves. Disk damage and membership changes stay, and are left to the `Repairer`.
 */
import { RheaError } from "@rhea/common";
import type { PeerInfo, RaftNode } from "@rhea/raft";
import type { Link } from "@rhea/testkit";
import type { RangeMs } from "../world/context.js";
import { rollBackDisk, flipBit, loseDisk, type DiskFault } from "./disk-faults.js";
import type { Repairer } from "./raft-repairer.js";
import type { RaftProcess } from "./raft-process.js";
import type { RaftContext } from "./raft-context.js";

type RaftFault = keyof typeof FAULTS;

/** How often each fault comes, relative to the others. */
export type FaultWeights = Readonly<Partial<Record<RaftFault, number>>>;

/** What a nemesis may touch. */
export interface RaftNemesisOptions extends RaftContext {
  readonly repairer: Repairer;
  readonly weights: FaultWeights;
  /** Virtual ms between faults. */
  readonly faultIntervalMs: RangeMs;
  /** Whether a running store has completed a handshake with another's present incarnation. */
  readonly hasHandshake: (store: RaftProcess, other: RaftProcess) => boolean;
  /** Gives a store another address from its next start on. */
  move(storeId: number): void;
}

const POLL_MS = 0.3;
const MAX_POLLS = 100;
/** The time within which a requested voter removal either takes effect or loses its leader. */
const SHRINKING_MS = 600;

/** Picks faults by weight and does them, with the moves that they share. */
export class RaftNemesis {
  readonly context: RaftNemesisOptions;
  isActive = false;
  /** When a change was last asked for that may leave fewer voters. */
  shrunkAtMs = -Infinity;
  readonly #pairs: [RaftFault, number][];
  readonly #total: number;

  constructor(context: RaftNemesisOptions) {
    this.context = context;
    this.#pairs = Object.entries(context.weights) as [RaftFault, number][];
    this.#total = this.#pairs.reduce((sum, [, weight]) => sum + weight, 0);
  }

  start(): void {
    this.isActive = true;
    this.#tick();
  }

  /** Ends all faults: starts what is down, heals network and disks. */
  stop(): void {
    this.isActive = false;
    Object.assign(this.context.net.faults, {
      lossRatio: 0,
      duplicateRatio: 0,
      reorderRatio: 0,
      tailRatio: 0.01,
      stragglerRatio: 0,
    });
    this.context.partitions.healAll();
    const heal = (): void => {
      for (const store of this.stores()) store.heal();
      // Heal again later, because an already scheduled restart may still take a store down.
      this.context.later(400, 400, () => {
        if (!this.isActive) heal();
      });
    };
    heal();
  }

  /** Takes one store down for a while, with or without power. */
  takeDown(store: RaftProcess, how: "kill" | "crash" | "crashNow"): void {
    const stop = (): void => {
      if (how === "kill") store.kill();
      else store.crash();
      store.startLater(20, 700);
    };
    if (how === "crash" && this.context.random.chance(0.6)) this.#whenWriting(store, stop);
    else stop();
  }

  /** Isolates one store for a while. */
  isolate(store: RaftProcess, fromMs: number, toMs: number): void {
    this.context.later(fromMs, toMs, this.context.partitions.isolate(store.node, this.nodes()));
  }

  /** Partitions some stores from all the others for a while. */
  partition(side: readonly string[], fromMs: number, toMs: number): void {
    const others = this.nodes().filter((node) => !side.includes(node));
    const heals = side.map((node) => this.context.partitions.isolate(node, others));
    this.context.later(fromMs, toMs, () => heals.forEach((heal) => heal()));
  }

  stores(): readonly RaftProcess[] {
    return this.context.stores();
  }

  nodes(): string[] {
    return this.stores().map(({ node }) => node);
  }

  /**
   * Whether a majority would stay up without one more store, and none runs from a stale disk. `takeDown` does not check
   * this, so crashes timed at an election or a snapshot install can cost the majority.
   */
  mayTakeDown(): boolean {
    return (
      this.stores().filter((store) => !store.isUp).length < Math.max(1, Math.floor((this.stores().length - 1) / 2)) &&
      this.stores().every((store) => !store.hasStaleDisk)
    );
  }

  leading(): { readonly store: RaftProcess; readonly node: RaftNode } | undefined {
    const { random, groups, pickAny } = this.context;
    const groupId = random.pick(groups);
    const found = this.#up().flatMap((store) => {
      const node = store.host?.group(groupId);
      return node?.isLeader === true ? [{ store, node }] : [];
    });
    return pickAny(found);
  }

  victim(): RaftProcess {
    return this.context.pickAny(this.#up()) ?? this.context.random.pick(this.stores());
  }

  /** A refused administrative call is not a violation: leaders move, other changes run. */
  attempt(name: string, make: () => Promise<void>): void {
    const { count } = this.context;
    const call = (async () => {
      await make();
    })();
    call.then(
      () => count(name),
      (error: unknown) => {
        count(`${name}Refused`);
        if (RheaError.from(error).code === "TRANSFER_FAILED") count("transferAborted");
      },
    );
  }

  blockFor(links: readonly Link[], fromMs: number, toMs: number): void {
    this.context.later(fromMs, toMs, this.context.partitions.block(links));
  }

  freeStore(peers: readonly PeerInfo[]): RaftProcess | undefined {
    const free = this.#up().filter((store) => peers.every(({ storeId }) => storeId !== store.storeId));
    return this.context.pickAny(free);
  }

  transfer(isCut: boolean): void {
    const at = this.leading();
    const voters = at?.node.listPeers().filter(({ role, peerId }) => role === "voter" && peerId !== at.node.peerId);
    if (at === undefined || voters === undefined || voters.length === 0) return;
    const target = this.context.random.pick(voters);
    if (isCut) this.blockFor([[at.store.node, `s${target.storeId}`]], 100, 600);
    this.attempt("transfer", () => at.node.transferLeadershipTo(target.peerId));
  }

  /** Destroys something on one disk: only while all is well otherwise, so that what is left can always repair it. */
  damageDisk(fault: DiskFault): void {
    if (this.#isHealthy()) fault({ ...this.context, isHealthy: () => this.#isHealthy() }, this.victim());
  }

  /** Whether any store is damaged or lost. Groups must not shrink then: two voters with one lost cannot be repaired. */
  isDamaged(): boolean {
    return this.stores().some((store) => store.isDamaged || store.isLost);
  }

  #up(): RaftProcess[] {
    return this.stores().filter((store) => store.host !== undefined && !store.hasStaleDisk);
  }

  /** Acts when something is in flight to the disk, or after a while. */
  #whenWriting(store: RaftProcess, act: () => void): void {
    const { queue, random } = this.context;
    const { incarnation } = store;
    let polls = 0;
    const poll = (): void => {
      if (store.incarnation !== incarnation || store.hasStaleDisk) return;
      if (polls++ < MAX_POLLS && (store.log?.stats().oldestPendingMs ?? 0) === 0) queue.plan(POLL_MS, poll);
      else queue.plan(random.fraction() * POLL_MS, act);
    };
    poll();
  }

  #isHealthy(): boolean {
    const { partitions, queue, repairer, groups } = this.context;
    return (
      partitions.isClear &&
      queue.nowMs - this.shrunkAtMs > SHRINKING_MS &&
      this.stores().every((store) => store.host !== undefined && !store.isDamaged) &&
      repairer.isRepaired &&
      groups.every((groupId) => (repairer.members(groupId)?.conf.voters.length ?? 0) >= 3)
    );
  }

  #pickFault(): RaftFault {
    let left = this.context.random.fraction() * this.#total;
    for (const [fault, weight] of this.#pairs) if ((left -= weight) < 0) return fault;
    return "crash";
  }

  #tick(): void {
    if (!this.isActive) return;
    FAULTS[this.#pickFault()](this, this.context);
    this.context.later(...this.context.faultIntervalMs, () => this.#tick());
  }
}

const FAULTS = {
  crash: (n, { count }) => {
    if (!n.mayTakeDown()) return;
    n.takeDown(n.victim(), "crash");
    count("crash");
  },
  kill: (n, { count }) => {
    if (!n.mayTakeDown()) return;
    n.takeDown(n.victim(), "kill");
    count("kill");
  },
  killLeader: (n, { random, count }) => {
    const at = n.leading();
    if (at === undefined || !n.mayTakeDown()) return;
    n.takeDown(at.store, random.chance(0.5) ? "kill" : "crash");
    count("killLeader");
  },
  powerFailure: (n, { count }) => {
    if (n.stores().some((store) => store.hasStaleDisk)) return;
    for (const store of n.stores()) {
      store.crash();
      store.startLater(20, 300);
    }
    count("powerFailure");
  },
  restartAll: (n, { later, count }) => {
    if (n.stores().some((store) => store.hasStaleDisk)) return;
    for (const store of n.stores())
      later(0, 200, () => {
        store.kill();
        store.startLater(5, 150);
      });
    count("restartAll");
  },
  move: (n, { count }) => {
    if (!n.mayTakeDown()) return;
    const store = n.victim();
    n.context.move(store.storeId);
    n.takeDown(store, "kill");
    count("addressChange");
  },
  pause: (n, { random, count }) => {
    n.victim().pause(random.between(20, 500));
    count("pause");
  },
  clockJump: (n, { random, count }) => {
    n.victim().jumpWall(random.between(-600_000, 600_000));
    count("clockJump");
  },
  isolate: (n, { count }) => {
    n.isolate(n.victim(), 50, 600);
    count("partition");
  },
  isolateLeader: (n, { count }) => {
    const at = n.leading();
    if (at === undefined) return;
    n.isolate(at.store, 100, 600);
    count("partition");
  },
  minority: (n, { random, count }) => {
    const at = n.leading();
    if (at === undefined) return;
    const peers = at.node.listPeers().filter(({ peerId }) => peerId !== at.node.peerId);
    if (peers.length < 3) return;
    // Leave the leader connected to only one peer.
    n.partition([at.store.node, `s${random.pick(peers).storeId}`], 150, 500);
    count("minority");
  },
  learnersOnly: (n, { count }) => {
    const at = n.leading();
    const learners = at?.node.listPeers().filter(({ role }) => role === "learner") ?? [];
    if (at === undefined || learners.length === 0) return;
    n.partition([at.store.node, ...learners.map(({ storeId }) => `s${storeId}`)], 150, 500);
    count("leaderAloneWithLearners");
  },
  halves: (n, { random, count }) => {
    const side = n.nodes().filter(() => random.chance(0.5));
    n.partition(side, 50, 500);
    count("halves");
  },
  oneWay: (n, { random, count }) => {
    n.blockFor([[n.victim().node, random.pick(n.stores()).node]], 50, 600);
    count("oneWay");
  },
  partial: (n, { random, count }) => {
    const all = n.nodes();
    const links = all.flatMap((a) => all.flatMap((b): Link[] => (a !== b && random.chance(0.3) ? [[a, b]] : [])));
    n.blockFor(links, 50, 400);
    count("partialPartition");
  },
  reset: (n, { random, net, count }) => {
    net.reset(n.victim().node, random.pick(n.stores()).node);
    count("reset");
  },
  loss: (_, { random, net, later, count }) => {
    Object.assign(net.faults, {
      lossRatio: random.fraction() * 0.3,
      duplicateRatio: random.fraction() * 0.2,
      reorderRatio: random.fraction() * 0.2,
      tailRatio: random.fraction() * 0.2,
    });
    count("loss");
    later(200, 1_000, () => {
      Object.assign(net.faults, { lossRatio: 0, duplicateRatio: 0, reorderRatio: 0, tailRatio: 0.01 });
    });
  },
  slowDisk: (n, { random, later, count }) => {
    const { disk } = n.victim();
    disk.slowByMs = random.between(2, 80);
    count("slowDisk");
    later(100, 800, () => (disk.slowByMs = 0));
  },
  diskError: (n, { random, later, count }) => {
    if (!n.mayTakeDown()) return;
    const store = n.victim();
    const kind = random.chance(0.5) ? "write" : "datasync";
    store.disk.failNext(kind, random.chance(0.5) ? "EIO" : "ENOSPC", 1);
    count(kind === "write" ? "diskError" : "failedSync");
    later(100, 400, () => {
      store.disk.failNext(kind, "EIO", 0);
      store.start();
    });
  },
  flipBit: (n) => n.damageDisk(flipBit),
  loseDisk: (n) => n.damageDisk(loseDisk),
  oldImage: (n) => n.damageDisk(rollBackDisk),
  transfer: (n) => n.transfer(false),
  transferCut: (n) => n.transfer(true),
  addLearner: (n) => {
    const at = n.leading();
    const free = at === undefined ? undefined : n.freeStore(at.node.listPeers());
    if (at === undefined || free === undefined) return;
    const peer: PeerInfo = { peerId: n.context.newPeerId(), storeId: free.storeId, role: "learner" };
    n.attempt("learnerAdded", () => at.node.addPeer(peer));
  },
  promote: (n, { partitions, count }) => {
    const at = n.leading();
    const learner = at?.node.listPeers().find(({ role }) => role === "learner");
    if (at === undefined || learner === undefined) return;
    const isDivided = !partitions.isClear;
    n.attempt("promoted", async () => {
      await at.node.addPeer({ ...learner, role: "voter" });
      if (isDivided) count("promotedWhileDivided");
    });
  },
  remove: (n, { queue, random }) => {
    const at = n.leading();
    const peers = at?.node.listPeers() ?? [];
    const voters = peers.filter(({ role }) => role === "voter");
    if (at === undefined || voters.length < 3 || n.isDamaged()) return;
    n.shrunkAtMs = queue.nowMs;
    n.attempt("removed", () => at.node.removePeer(random.pick(peers).peerId));
  },
  change: (n, { queue, random }) => {
    const at = n.leading();
    if (at === undefined || n.isDamaged()) return;
    const peers = at.node.listPeers();
    const free = n.freeStore(peers);
    const voters = peers.filter(({ role }) => role === "voter");
    const kept = voters.filter(() => random.chance(0.7));
    const added: PeerInfo[] =
      free === undefined ? [] : [{ peerId: n.context.newPeerId(), storeId: free.storeId, role: "voter" }];
    const next = [...kept, ...added];
    if (next.length < 2 || kept.length === 0 || (kept.length === voters.length && added.length === 0)) return;
    n.shrunkAtMs = queue.nowMs;
    n.attempt("changePeers", () => at.node.changePeers(next));
  },
} satisfies Record<string, (nemesis: RaftNemesis, context: RaftNemesisOptions) => void>;
