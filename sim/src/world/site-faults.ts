/** What happens to machines and whole sites: restarts of everything, disks that come back older, PD that is away. */
import type { Admin } from "@rhea/client";
import type { EventQueue, SimRandom, Walls } from "@rhea/testkit";
import type { SimPd } from "./sim-pd.js";
import type { SimStore } from "./sim-store.js";

/** What these faults may touch. */
export interface SiteFaultsOptions {
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly walls: Walls;
  readonly stores: () => readonly SimStore[];
  readonly members: readonly SimPd[];
  readonly admin: Admin;
  /** Nothing is lost or harmed, and nobody is being replaced. */
  readonly isWhole: () => boolean;
  readonly count: (name: string) => void;
}

/** Makes them, by name. */
export function createSiteFaults({ queue, random, admin, walls, stores, members, isWhole, count }: SiteFaultsOptions) {
  const later = (fromMs: number, toMs: number, run: () => void): void => {
    queue.plan(random.between(fromMs, toMs), run);
  };
  const stop = (one: SimStore | SimPd): void => {
    if (random.chance(0.5)) one.kill();
    else one.crash();
  };

  /** Everything stops at one moment. */
  const restartSite = (): void => {
    for (const store of stores()) stop(store);
    const isPdAway = random.chance(0.5);
    if (isPdAway) for (const member of members) stop(member);
    for (const store of stores())
      later(10, 500, () => {
        store.start();
      });
    if (!isPdAway) return;
    count("siteRestartWithoutPd");
    for (const member of members)
      later(10, 6_000, () => {
        member.start();
      });
  };

  return {
    siteRestart: (): void => {
      restartSite();
      count("siteRestart");
    },
    /**
     * A disk comes back as it was one life ago, as from a copy: while another store missed what was acknowledged since, with the whole site
     * or alone, with PD or without.
     */
    oldDisk: (): void => {
      if (!isWhole()) return;
      const [old, behind, ...rest] = shuffled(random, stores());
      if (old === undefined || behind === undefined) return;
      old.mayEnd = true;
      old.kill();
      const restore = old.disk.image();
      old.vouchedIn.clear();
      old.start();
      later(300, 1_500, () => {
        behind.kill();
      });
      later(1_600, 3_000, () => {
        const withSite = random.chance(0.7);
        const isPdAway = random.chance(0.5);
        old.kill();
        restore();
        old.setBack = "known";
        if (withSite) for (const store of rest) stop(store);
        if (isPdAway) for (const member of members) stop(member);
        for (const store of [old, behind]) store.start();
        for (const one of [...rest, ...members])
          later(10, 4_000, () => {
            one.start();
          });
        count(`oldDisk${withSite ? "AtSiteRestart" : ""}${isPdAway ? "WithoutPd" : ""}`);
        count("oldDisk");
      });
    },
    /** The files of a running store are copied after PD and another store have died, and come back a moment or seconds later, with those two first. */
    copiedDisk: (): void => {
      if (!isWhole()) return;
      const [copied, behind, ...rest] = shuffled(random, stores());
      if (copied === undefined || behind === undefined) return;
      copied.mayEnd = true;
      for (const one of [behind, ...members]) stop(one);
      const restore = copied.disk.image("files");
      later(50, 4_000, () => {
        for (const store of [copied, ...rest]) stop(store);
        restore();
        copied.setBack = "maybeUnknown";
        for (const one of [copied, behind, ...members]) one.start();
        for (const store of rest) later(10, 4_000, () => store.start());
        count("copiedDisk");
      });
    },
    /** All members lose their disks; a person has PD learn everything from the stores again. */
    emptyPd: (): void => {
      if (!isWhole()) return;
      for (const member of members) {
        member.kill();
        member.disk.wipe();
        later(10, 1_000, () => {
          member.start();
        });
      }
      count("emptyPd");
      const before = stores();
      const rebuild = (): void => {
        // The person does not wait for a store that has ended for good meanwhile.
        const incomplete =
          before.some(({ refusal }) => refusal !== undefined) && stores().every(({ mayEnd }) => !mayEnd);
        // Also after a success: one that came before any store had spoken is followed by the next loss.
        admin.rebuildRecords({ preview: false, incomplete, timeoutMs: 1_000 }).then(
          () => {
            count("rebuilt");
            if (incomplete) later(500, 500, rebuild);
          },
          () => {
            later(500, 500, rebuild);
          },
        );
      };
      later(1_000, 4_000, rebuild);
    },
    pdDown: (): void => {
      const downMs = random.between(50, 4_000);
      const some = random.chance(0.3) ? members : [random.pick(members)];
      for (const member of some) {
        stop(member);
        queue.plan(downMs, () => {
          member.start();
        });
      }
      count("pdDown");
    },
    pdPause: (): void => {
      random.pick(members).pause(random.between(100, 3_000));
      count("pdPause");
    },
    pdCut: (): void => {
      const { node } = random.pick(members);
      const nodes = [...stores(), ...members].map((other) => other.node);
      later(300, 3_000, walls.raiseAround(node, nodes));
      count("pdCut");
    },
  };
}

function shuffled<T>(random: SimRandom, items: readonly T[]): T[] {
  const rest = [...items];
  return items.flatMap(() => rest.splice(random.int(rest.length), 1));
}
