/** Does the harm in raft worlds: faults of network, disk, clock and process, and changes of membership, each undone after a while. */
import { RheaError } from "@rhea/common";
import type { PeerInfo, RaftNode } from "@rhea/raft";
import type { EventQueue, Link, SimNet, SimRandom, Walls } from "@rhea/testkit";
import { disturbDisk } from "./disk-harm.js";
import type { Janitor } from "./raft-janitor.js";
import type { RaftProcess } from "./raft-process.js";

/** What can be done. */
export type RaftFault =
  | "crash"
  | "kill"
  | "killLeader"
  | "powerFailure"
  | "restartAll"
  | "move"
  | "pause"
  | "clockJump"
  | "isolate"
  | "isolateLeader"
  | "minority"
  | "learnersOnly"
  | "halves"
  | "oneWay"
  | "partial"
  | "reset"
  | "loss"
  | "slowDisk"
  | "diskError"
  | "flipBit"
  | "loseDisk"
  | "oldImage"
  | "transfer"
  | "transferCut"
  | "addLearner"
  | "promote"
  | "remove"
  | "change";

/** How often each fault comes, relative to the others. */
export type FaultWeights = Readonly<Partial<Record<RaftFault, number>>>;

/** What a nemesis may touch. */
export interface RaftNemesisSetting {
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly net: SimNet;
  readonly walls: Walls;
  readonly janitor: Janitor;
  readonly groups: readonly number[];
  readonly weights: FaultWeights;
  /** Virtual ms between faults. */
  readonly restMs: readonly [from: number, to: number];
  readonly stores: () => readonly RaftProcess[];
  /** Whether a running store has spoken with another's present life. */
  readonly hasMet: (store: RaftProcess, other: RaftProcess) => boolean;
  newPeerId(): number;
  /** Gives a store another address from its next start on. */
  move(storeId: number): void;
  readonly mark: (name: string) => void;
}

const LOOK_EVERY_MS = 0.3;
const MAX_LOOKS = 100;
/** After this long a removal has come through, or its leader is known to be another. */
const SHRINKING_MS = 600;

/** Picks faults by weight and does them, with the moves that they share. */
export class RaftNemesis {
  readonly setting: RaftNemesisSetting;
  #isActive = false;
  /** When a change was last asked for that may leave fewer voters. */
  shrunkAtMs = -Infinity;
  readonly #pairs: [RaftFault, number][];
  readonly #total: number;

  constructor(setting: RaftNemesisSetting) {
    this.setting = setting;
    this.#pairs = Object.entries(setting.weights) as [RaftFault, number][];
    this.#total = this.#pairs.reduce((sum, [, weight]) => sum + weight, 0);
  }

  get isActive(): boolean {
    return this.#isActive;
  }

  start(): void {
    this.#isActive = true;
    this.#tick();
  }

  /** Ends all harm: starts what is down, heals network and disks. */
  stop(): void {
    this.#isActive = false;
    Object.assign(this.setting.net.faults, {
      lossRatio: 0,
      duplicateRatio: 0,
      reorderRatio: 0,
      tailRatio: 0.01,
      ghostRatio: 0,
    });
    this.setting.walls.raze();
    const mend = (): void => {
      for (const store of this.stores()) {
        store.disk.slowByMs = 0;
        store.disk.failNext("write", "EIO", 0);
        store.disk.failNext("datasync", "EIO", 0);
        store.start();
      }
      // What a planned restart still takes down comes back by its own plan, or by this.
      this.later(400, 400, () => {
        if (!this.#isActive) mend();
      });
    };
    mend();
  }

  /** Takes one store down for a while, with or without power. */
  strike(store: RaftProcess, how: "kill" | "crash" | "crashNow"): void {
    const fall = (): void => {
      if (how === "kill") store.kill();
      else store.crash();
      this.later(20, 700, () => store.start());
    };
    if (how === "crash" && this.setting.random.chance(0.6)) this.#whenWriting(store, fall);
    else fall();
  }

  /** Cuts one store off for a while. */
  cutOff(store: RaftProcess, fromMs: number, toMs: number): void {
    this.later(fromMs, toMs, this.setting.walls.raiseAround(store.node, this.nodes()));
  }

  /** Cuts some stores off from all the others for a while. */
  divide(side: readonly string[], fromMs: number, toMs: number): void {
    const others = this.nodes().filter((node) => !side.includes(node));
    this.raiseFor(
      side.flatMap((a) => others.flatMap((b) => between(a, b))),
      fromMs,
      toMs,
    );
  }

  stores(): readonly RaftProcess[] {
    return this.setting.stores();
  }

  nodes(): string[] {
    return this.stores().map(({ node }) => node);
  }

  later(fromMs: number, toMs: number, run: () => void): void {
    this.setting.queue.plan(this.setting.random.between(fromMs, toMs), run);
  }

  /** At most a minority is down by harm, but for what hits all. */
  mayTakeDown(): boolean {
    return (
      this.stores().filter((store) => !store.isUp).length < Math.max(1, Math.floor((this.stores().length - 1) / 2)) &&
      this.stores().every((store) => !store.isOutlaw)
    );
  }

  leading(): { readonly store: RaftProcess; readonly node: RaftNode } | undefined {
    const { random, groups } = this.setting;
    const groupId = random.pick(groups);
    const found = this.#up().flatMap((store) => {
      const node = store.host?.group(groupId);
      return node?.isLeader === true ? [{ store, node }] : [];
    });
    return found.length === 0 ? undefined : random.pick(found);
  }

  victim(): RaftProcess {
    const running = this.#up();
    return running.length === 0 ? this.setting.random.pick(this.stores()) : this.setting.random.pick(running);
  }

  /** A refused administrative call is no finding: leaders move, other changes run. */
  attempt(name: string, make: () => Promise<void>): void {
    const { mark } = this.setting;
    const call = (async () => {
      await make();
    })();
    call.then(
      () => mark(name),
      (error: unknown) => {
        mark(`${name}Refused`);
        if (RheaError.from(error).code === "TRANSFER_FAILED") mark("transferAborted");
      },
    );
  }

  raiseFor(links: readonly Link[], fromMs: number, toMs: number): void {
    this.later(fromMs, toMs, this.setting.walls.raise(links));
  }

  freeStore(peers: readonly PeerInfo[]): RaftProcess | undefined {
    const free = this.#up().filter((store) => peers.every(({ storeId }) => storeId !== store.storeId));
    return free.length === 0 ? undefined : this.setting.random.pick(free);
  }

  transfer(isCut: boolean): void {
    const at = this.leading();
    const voters = at?.node.listPeers().filter(({ role, peerId }) => role === "voter" && peerId !== at.node.peerId);
    if (at === undefined || voters === undefined || voters.length === 0) return;
    const target = this.setting.random.pick(voters);
    if (isCut) this.raiseFor([[at.store.node, `s${target.storeId}`]], 100, 600);
    this.attempt("transfer", () => at.node.transferLeadershipTo(target.peerId));
  }

  /** Destroys something on one disk: only while all is well otherwise, so that what is left can always mend it. */
  harmDisk(kind: "flipBit" | "loseDisk" | "oldImage"): void {
    const { queue, random, mark } = this.setting;
    if (this.#isWell())
      disturbDisk(
        {
          queue,
          random,
          stores: () => this.stores(),
          hasMet: this.setting.hasMet,
          isWell: () => this.#isWell(),
          mark,
        },
        kind,
        this.victim(),
      );
  }

  /** Two voters of which one is lost can never be mended, whichever came first. */
  isHarmed(): boolean {
    return this.stores().some((store) => store.isDamaged || store.isLost);
  }

  #up(): RaftProcess[] {
    return this.stores().filter((store) => store.host !== undefined && !store.isOutlaw);
  }

  /** Acts when something is on its way to the disk, or after a while. */
  #whenWriting(store: RaftProcess, act: () => void): void {
    const { queue, random } = this.setting;
    const { life } = store;
    let looks = 0;
    const look = (): void => {
      if (store.life !== life || store.isOutlaw) return;
      if (looks++ < MAX_LOOKS && (store.log?.stats().oldestPendingMs ?? 0) === 0) queue.plan(LOOK_EVERY_MS, look);
      else queue.plan(random.fraction() * LOOK_EVERY_MS, act);
    };
    look();
  }

  #isWell(): boolean {
    const { walls, queue, janitor, groups } = this.setting;
    return (
      walls.isClear &&
      queue.nowMs - this.shrunkAtMs > SHRINKING_MS &&
      this.stores().every((store) => store.host !== undefined && !store.isDamaged) &&
      janitor.isTidy &&
      groups.every((groupId) => (janitor.members(groupId)?.conf.voters.length ?? 0) >= 3)
    );
  }

  #pickFault(): RaftFault {
    let left = this.setting.random.fraction() * this.#total;
    for (const [fault, weight] of this.#pairs) if ((left -= weight) < 0) return fault;
    return "crash";
  }

  #tick(): void {
    if (!this.#isActive) return;
    FAULTS[this.#pickFault()](this, this.setting);
    this.later(this.setting.restMs[0], this.setting.restMs[1], () => this.#tick());
  }
}

const FAULTS: Readonly<Record<RaftFault, (n: RaftNemesis, setting: RaftNemesisSetting) => void>> = {
  crash: (n, { mark }) => {
    if (!n.mayTakeDown()) return;
    n.strike(n.victim(), "crash");
    mark("crash");
  },
  kill: (n, { mark }) => {
    if (!n.mayTakeDown()) return;
    n.strike(n.victim(), "kill");
    mark("kill");
  },
  killLeader: (n, { random, mark }) => {
    const at = n.leading();
    if (at === undefined || !n.mayTakeDown()) return;
    n.strike(at.store, random.chance(0.5) ? "kill" : "crash");
    mark("killLeader");
  },
  powerFailure: (n, { mark }) => {
    if (n.stores().some((store) => store.isOutlaw)) return;
    for (const store of n.stores()) {
      store.crash();
      n.later(20, 300, () => store.start());
    }
    mark("powerFailure");
  },
  restartAll: (n, { mark }) => {
    if (n.stores().some((store) => store.isOutlaw)) return;
    for (const store of n.stores())
      n.later(0, 200, () => {
        store.kill();
        n.later(5, 150, () => store.start());
      });
    mark("restartAll");
  },
  move: (n, { mark }) => {
    if (!n.mayTakeDown()) return;
    const store = n.victim();
    n.setting.move(store.storeId);
    n.strike(store, "kill");
    mark("addressChange");
  },
  pause: (n, { random, mark }) => {
    n.victim().pause(random.between(20, 500));
    mark("pause");
  },
  clockJump: (n, { random, mark }) => {
    n.victim().jumpWall(random.between(-600_000, 600_000));
    mark("clockJump");
  },
  isolate: (n, { mark }) => {
    n.cutOff(n.victim(), 50, 600);
    mark("partition");
  },
  isolateLeader: (n, { mark }) => {
    const at = n.leading();
    if (at === undefined) return;
    n.cutOff(at.store, 100, 600);
    mark("partition");
  },
  minority: (n, { random, mark }) => {
    const at = n.leading();
    if (at === undefined) return;
    const peers = at.node.listPeers().filter(({ peerId }) => peerId !== at.node.peerId);
    if (peers.length < 3) return;
    // A leader that still hears from somebody, and from too few.
    n.divide([at.store.node, `s${random.pick(peers).storeId}`], 150, 500);
    mark("minority");
  },
  learnersOnly: (n, { mark }) => {
    const at = n.leading();
    const learners = at?.node.listPeers().filter(({ role }) => role === "learner") ?? [];
    if (at === undefined || learners.length === 0) return;
    n.divide([at.store.node, ...learners.map(({ storeId }) => `s${storeId}`)], 150, 500);
    mark("leaderAloneWithLearners");
  },
  halves: (n, { random, mark }) => {
    const all = n.nodes();
    n.divide(
      all.filter(() => random.chance(0.5)),
      50,
      500,
    );
    mark("halves");
  },
  oneWay: (n, { random, mark }) => {
    n.raiseFor([[n.victim().node, random.pick(n.stores()).node]], 50, 600);
    mark("oneWay");
  },
  partial: (n, { random, mark }) => {
    const all = n.nodes();
    const links = all.flatMap((a) => all.flatMap((b): Link[] => (a !== b && random.chance(0.3) ? [[a, b]] : [])));
    n.raiseFor(links, 50, 400);
    mark("partialPartition");
  },
  reset: (n, { random, net, mark }) => {
    net.reset(n.victim().node, random.pick(n.stores()).node);
    mark("reset");
  },
  loss: (n, { random, net, mark }) => {
    Object.assign(net.faults, {
      lossRatio: random.fraction() * 0.3,
      duplicateRatio: random.fraction() * 0.2,
      reorderRatio: random.fraction() * 0.2,
      tailRatio: random.fraction() * 0.2,
    });
    mark("loss");
    n.later(200, 1_000, () => {
      Object.assign(net.faults, { lossRatio: 0, duplicateRatio: 0, reorderRatio: 0, tailRatio: 0.01 });
    });
  },
  slowDisk: (n, { random, mark }) => {
    const { disk } = n.victim();
    disk.slowByMs = random.between(2, 80);
    mark("slowDisk");
    n.later(100, 800, () => {
      disk.slowByMs = 0;
    });
  },
  diskError: (n, { random, mark }) => {
    if (!n.mayTakeDown()) return;
    const store = n.victim();
    const kind = random.chance(0.5) ? "write" : "datasync";
    store.disk.failNext(kind, random.chance(0.5) ? "EIO" : "ENOSPC", 1);
    mark(kind === "write" ? "diskError" : "failedSync");
    n.later(100, 400, () => {
      store.disk.failNext(kind, "EIO", 0);
      store.start();
    });
  },
  flipBit: (n) => n.harmDisk("flipBit"),
  loseDisk: (n) => n.harmDisk("loseDisk"),
  oldImage: (n) => n.harmDisk("oldImage"),
  transfer: (n) => n.transfer(false),
  transferCut: (n) => n.transfer(true),
  addLearner: (n) => {
    const at = n.leading();
    const free = at === undefined ? undefined : n.freeStore(at.node.listPeers());
    if (at === undefined || free === undefined) return;
    const peer: PeerInfo = { peerId: n.setting.newPeerId(), storeId: free.storeId, role: "learner" };
    n.attempt("learnerAdded", () => at.node.addPeer(peer));
  },
  promote: (n, { walls, mark }) => {
    const at = n.leading();
    const learner = at?.node.listPeers().find(({ role }) => role === "learner");
    if (at === undefined || learner === undefined) return;
    const isDivided = !walls.isClear;
    n.attempt("promoted", async () => {
      await at.node.addPeer({ ...learner, role: "voter" });
      if (isDivided) mark("promotedWhileDivided");
    });
  },
  remove: (n, { queue, random }) => {
    const at = n.leading();
    const peers = at?.node.listPeers() ?? [];
    const voters = peers.filter(({ role }) => role === "voter");
    if (at === undefined || voters.length < 3 || n.isHarmed()) return;
    n.shrunkAtMs = queue.nowMs;
    n.attempt("removed", () => at.node.removePeer(random.pick(peers).peerId));
  },
  change: (n, { queue, random }) => {
    const at = n.leading();
    if (at === undefined || n.isHarmed()) return;
    const peers = at.node.listPeers();
    const free = n.freeStore(peers);
    const voters = peers.filter(({ role }) => role === "voter");
    const kept = voters.filter(() => random.chance(0.7));
    const added: PeerInfo[] =
      free === undefined ? [] : [{ peerId: n.setting.newPeerId(), storeId: free.storeId, role: "voter" }];
    const next = [...kept, ...added];
    if (next.length < 2 || kept.length === 0 || (kept.length === voters.length && added.length === 0)) return;
    n.shrunkAtMs = queue.nowMs;
    n.attempt("changePeers", () => at.node.changePeers(next));
  },
};

function between(a: string, b: string): Link[] {
  return [
    [a, b],
    [b, a],
  ];
}
