/** Does the harm: one fault at a time or several, each undone after a while, so that the world always can heal. */
import type { Admin } from "@rhea/client";
import { createWalls, type EventQueue, type Link, type SimNet, type SimRandom } from "@rhea/testkit";
import { createAdminFaults, drawLeader, type Led } from "./admin-faults.js";
import type { SimStore } from "./sim-store.js";
import type { Focus } from "./focus.js";
import { createFigureEight } from "./figure-eight.js";
import type { SimPd } from "./sim-pd.js";
import { createSiteFaults } from "./site-faults.js";

/** What a nemesis may touch. */
export interface NemesisOptions {
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly net: SimNet;
  readonly admin: Admin;
  readonly stores: () => readonly SimStore[];
  readonly members: readonly SimPd[];
  /** Nothing is lost or harmed, and nobody is being replaced. */
  readonly isWhole: () => boolean;
  /** Has all clients call at once, for keys in [start, end). */
  readonly rush: (start: string, end: string) => void;
  /** Storms come again and again. */
  readonly isStormy: boolean;
  readonly focus: Focus | undefined;
}

export interface Nemesis {
  start(): void;
  /** Ends all harm: starts what is down, heals the network, waits for nothing. */
  stop(): void;
  /** Told of every new leader: during a storm none lasts. */
  onLeader(store: SimStore, groupId: number, term: number): void;
  /** Told of every commit, with the least term among its entries. */
  onCommitted(store: SimStore, groupId: number, term: number): void;
  /** Whether every kind of fault that each run must have was done. */
  readonly hasDoneItsDuty: boolean;
  /** How often each kind of fault was done. */
  readonly counts: Record<string, number>;
}

/** Every run does each of these at least once. */
const ALWAYS = ["crash", "partition", "move", "transfer"] as const;
const OFTEN = [
  ...["crash", "crash", "kill", "partition", "partition", "oneWay", "reset", "pause", "slowDisk", "loss"],
  ...["transfer", "move", "move", "split", "busySplit", "busySplit", "clockJump", "drain"],
  ...["stormyLeader", "stormyLeader", "storm", "storm", "figureEight", "figureEight", "diskError"],
  ...["siteRestart", "oldDisk", "copiedDisk", "emptyPd", "pdDown", "pdPause", "pdCut"],
] as const;

/** Makes a nemesis that is not started. */
export function createNemesis(options: NemesisOptions): Nemesis {
  const { queue, random, net, stores, members, isStormy, focus } = options;
  const counts: Record<string, number> = {};
  let isActive = false;
  // An old disk needs a cluster that is whole but for it.
  const often =
    focus === "oldDisks" || focus === "copiedDisks" || focus === "emptyPd"
      ? (["crash", "move", "transfer", "pdDown", "split"] as const)
      : OFTEN;
  const isSplitting = focus === "splits" || random.chance(0.4);
  let stormUntilMs = 0;
  const walls = createWalls(net);
  const nodes = (): readonly string[] => stores().map((store) => store.node);

  const count = (name: string): void => {
    counts[name] = (counts[name] ?? 0) + 1;
  };
  const later = (fromMs: number, toMs: number, run: () => void): void => {
    queue.plan(random.between(fromMs, toMs), run);
  };
  const figureEight = createFigureEight({ queue, random, walls, nodes, count });
  const due = (): readonly (typeof ALWAYS)[number][] => ALWAYS.filter((fault) => counts[fault] === undefined);
  /** At most one store is down at a time by harm, but for restarts of the whole site. */
  const mayTakeDown = (): boolean => stores().every((store) => store.isUp);
  const leaderOf = (): Led | undefined => drawLeader(random, stores());

  const act = {
    ...createAdminFaults({ ...options, count, regions: focus === "splits" ? 24 : 8 }),
    ...createSiteFaults({ ...options, walls, count }),
    crash: () => {
      if (!mayTakeDown()) return;
      const store = random.pick(stores());
      store.crash();
      count("crash");
      later(50, 1_500, () => {
        store.start();
      });
    },
    kill: () => {
      if (!mayTakeDown()) return;
      const store = leaderOf()?.store ?? random.pick(stores());
      store.kill();
      count("kill");
      later(50, 1_000, () => {
        store.start();
      });
    },
    partition: () => {
      const store = leaderOf()?.store ?? random.pick(stores());
      later(500, 2_500, walls.raiseAround(store.node, nodes()));
      count("partition");
    },
    oneWay: () => {
      const [a, b] = [random.pick(stores()), random.pick(stores())];
      if (a === b) return;
      count("oneWay");
      later(300, 2_000, walls.raise([[a.node, b.node]]));
    },
    reset: () => {
      const [a, b] = [random.pick(stores()), random.pick(stores())];
      net.reset(a.node, b.node);
      count("reset");
    },
    pause: () => {
      const running = stores().filter((store) => store.engine !== undefined);
      if (running.length === 0) return;
      random.pick(running).pause(random.between(200, 2_500));
      count("pause");
    },
    slowDisk: () => {
      const { disk } = random.pick(stores());
      disk.slowByMs = random.between(5, 60);
      count("slowDisk");
      later(500, 2_000, () => {
        disk.slowByMs = 0;
      });
    },
    diskError: () => {
      if (!mayTakeDown()) return;
      const store = random.pick(stores());
      store.disk.failNext(random.chance(0.5) ? "write" : "datasync", random.chance(0.5) ? "EIO" : "ENOSPC", 1);
      count("diskError");
      later(300, 800, () => {
        store.disk.failNext("write", "EIO", 0);
        store.disk.failNext("datasync", "EIO", 0);
        store.start();
      });
    },
    clockJump: () => {
      random.pick(stores()).jumpWall(random.between(-600_000, 600_000));
      count("clockJump");
    },
    loss: () => {
      Object.assign(net.faults, {
        lossRatio: random.fraction() * 0.2,
        duplicateRatio: random.fraction() * 0.1,
        reorderRatio: random.fraction() * 0.1,
      });
      count("loss");
      later(500, 3_000, () => {
        Object.assign(net.faults, { lossRatio: 0, duplicateRatio: 0, reorderRatio: 0 });
      });
    },
    // New leaders lose their followers within milliseconds, again and again, and come back with entries that nobody else has:
    // figure 8 of the raft paper.
    storm: () => {
      stormUntilMs = queue.nowMs + random.between(1_500, 3_000);
      Object.assign(net.faults, { lossRatio: 0.1, tailRatio: 0.1 });
      count("storm");
      queue.plan(stormUntilMs - queue.nowMs, () => {
        Object.assign(net.faults, { lossRatio: 0, tailRatio: 0.01 });
      });
    },
    figureEight: () => {
      const at = leaderOf();
      if (at === undefined || !mayTakeDown() || !walls.isClear) return;
      count("figureEight");
      figureEight.begin(at.regionId, at.store.node);
    },
    // A leader that reaches one follower only dies.
    stormyLeader: () => {
      const at = leaderOf();
      if (at === undefined) return;
      const others = stores().filter((store) => store !== at.store);
      const friend = random.pick(others);
      const lower = walls.raise(others.filter((other) => other !== friend).map((other) => [at.store.node, other.node]));
      count("stormyLeader");
      later(10, 200, () => {
        if (mayTakeDown()) {
          at.store.kill();
          later(20, 600, () => {
            at.store.start();
          });
        }
        lower();
      });
    },
  };

  const tick = (): void => {
    if (!isActive) return;
    const owed = due();
    // A scene is not disturbed, most of the time.
    if (!figureEight.isRunning || random.chance(0.05))
      act[owed.length > 0 && random.chance(0.5) ? random.pick(owed) : random.pick(often)]();
    later(100, 900, tick);
  };

  const again = (fromMs: number, toMs: number, run: () => void): void => {
    if (!isActive) return;
    run();
    later(fromMs, toMs, () => {
      again(fromMs, toMs, run);
    });
  };

  const cutOff = (store: SimStore): void => {
    const friend = random.chance(0.2) ? random.pick(stores()) : undefined;
    const others = stores().filter((other) => other !== store && other !== friend);
    const links = others.flatMap((other): Link[] => [
      [store.node, other.node],
      [other.node, store.node],
    ]);
    later(150, 900, walls.raise(links));
  };
  const isStorm = (): boolean => isActive && queue.nowMs <= stormUntilMs;
  const ledTerms = new Map<string, number>();

  const onLeader = (store: SimStore, groupId: number, term: number): void => {
    ledTerms.set(`${store.node}/${groupId}`, term);
    figureEight.onLeader(store.node, groupId, term);
    if (!isStorm()) return;
    // At once: before even the entry that begins its term has left.
    if (random.chance(0.5)) cutOff(store);
    else
      queue.plan(random.fraction() ** 2 * 30, () => {
        cutOff(store);
      });
  };

  const onCommitted = (store: SimStore, groupId: number, term: number): void => {
    figureEight.onCommitted(store.node, groupId, term);
    // It commits what an earlier leader wrote: the moment at which counting replicas would be wrong.
    if (!isStorm() || term >= (ledTerms.get(`${store.node}/${groupId}`) ?? 0) || random.chance(0.3)) return;
    count("cutAtOldCommit");
    cutOff(store);
  };

  return {
    counts,
    get hasDoneItsDuty() {
      return due().length === 0;
    },
    onLeader,
    onCommitted,
    start: () => {
      isActive = true;
      tick();
      const brew = (): void => {
        if (!figureEight.isRunning) act[random.chance(0.5) ? "storm" : "figureEight"]();
      };
      if (isStormy) again(2_000, 4_000, brew);
      if (isSplitting) again(50, 500, act.busySplit);
      if (focus === "emptyPd") again(2_000, 5_000, act.emptyPd);
      if (focus === "oldDisks") again(300, 3_000, act.oldDisk);
      if (focus === "copiedDisks") again(300, 3_000, act.copiedDisk);
    },
    stop: () => {
      isActive = false;
      Object.assign(net.faults, { lossRatio: 0, duplicateRatio: 0, reorderRatio: 0, tailRatio: 0 });
      figureEight.end();
      walls.raze();
      for (const store of stores()) {
        store.disk.slowByMs = 0;
        store.disk.failNext("write", "EIO", 0);
        store.disk.failNext("datasync", "EIO", 0);
        store.start();
      }
      for (const member of members) member.start();
      // What a planned restart still takes down comes back by its own plan, or now.
      later(5_000, 5_000, () => {
        for (const one of [...stores(), ...members]) one.start();
      });
    },
  };
}
