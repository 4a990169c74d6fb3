/**
 * Faults of whole machines and clusters: full restarts, rolled-back disks, and a PD that is unreachable or empty.
 *
 * A fault that destroys data begins only in a healthy cluster, so the other replicas still hold every acknowledged
 * write. A store with a rolled-back disk gets `mayBeLost`, which allows it to exit permanently, and prevents further
 * such faults until it is replaced.
 */
import type { SimRandom } from "@rhea/testkit";
import type { SimProcess } from "./sim-process.js";
import type { Fault, SimCluster } from "./sim-cluster.js";
import { isConverged } from "./invariants.js";

export const WHOLE_CLUSTER_FAULTS = {
  /** Everything stops at one moment. */
  siteRestart({ random, stores, members, count }) {
    stop(random, stores());
    const isPdDown = random.chance(0.5);
    if (isPdDown) stop(random, members);
    for (const store of stores()) store.startLater(10, 500);
    if (isPdDown) {
      count("siteRestartWithoutPd");
      for (const member of members) member.startLater(10, 6_000);
    }
    count("siteRestart");
  },
  /**
   * Rolls a disk back by one incarnation, after another store has missed the writes since. The store restarts alone or
   * with the whole cluster, and with or without PD.
   */
  oldDisk(cluster) {
    if (!isHealthy(cluster)) return;
    const { random, stores, members, later, count } = cluster;
    const [old, behind, ...rest] = shuffled(random, stores());
    if (old === undefined || behind === undefined) return;
    old.mayBeLost = true;
    old.kill();
    const restore = old.disk.image();
    old.acknowledgedIn.clear();
    old.start();
    later(300, 1_500, () => behind.kill());
    later(1_600, 3_000, () => {
      const restartsAll = random.chance(0.7);
      const isPdDown = random.chance(0.5);
      old.kill();
      restore();
      old.rollback = "known";
      if (restartsAll) stop(random, rest);
      if (isPdDown) stop(random, members);
      for (const store of [old, behind]) store.start();
      for (const one of [...rest, ...members]) one.startLater(10, 4_000);
      count(`oldDisk${restartsAll ? "AtSiteRestart" : ""}${isPdDown ? "WithoutPd" : ""}`);
      count("oldDisk");
    });
  },
  /**
   * Copies a running store's files while PD and a second store are down, and restores them later. The store then
   * restarts with those two, which know nothing newer.
   */
  copiedDisk(cluster) {
    if (!isHealthy(cluster)) return;
    const { random, stores, members, later, count } = cluster;
    const [copied, behind, ...rest] = shuffled(random, stores());
    if (copied === undefined || behind === undefined) return;
    copied.mayBeLost = true;
    stop(random, [behind, ...members]);
    const restore = copied.disk.image("files");
    later(50, 4_000, () => {
      stop(random, [copied, ...rest]);
      restore();
      copied.rollback = "maybeUnknown";
      for (const one of [copied, behind, ...members]) one.start();
      for (const store of rest) store.startLater(10, 4_000);
      count("copiedDisk");
    });
  },
  /** All members lose their disks; an administrator has PD learn everything from the stores again. */
  emptyPd(cluster) {
    if (!isHealthy(cluster)) return;
    const { stores, members, admin, later, count } = cluster;
    for (const member of members) {
      member.kill();
      member.disk.wipe();
      member.startLater(10, 1_000);
    }
    count("emptyPd");
    const before = stores();
    const rebuild = (): void => {
      // The person does not wait for a store that has ended permanently meanwhile.
      const incomplete = before.some(({ isLost }) => isLost) && stores().every(({ mayBeLost }) => !mayBeLost);
      // Repeat an incomplete rebuild even after success: if no store had reported yet, PD will detect the loss again.
      admin.rebuildRecords({ preview: false, incomplete, timeoutMs: 1_000 }).then(
        () => {
          count("rebuilt");
          if (incomplete) later(500, 500, rebuild);
        },
        () => later(500, 500, rebuild),
      );
    };
    later(1_000, 4_000, rebuild);
  },
  pdDown({ queue, random, members, count }) {
    const downMs = random.between(50, 4_000);
    for (const member of random.chance(0.3) ? members : [random.pick(members)]) {
      stop(random, [member]);
      queue.plan(downMs, () => member.start());
    }
    count("pdDown");
  },
  pdPause({ random, members, count }) {
    random.pick(members).pause(random.between(100, 3_000));
    count("pdPause");
  },
  pdCut({ random, stores, members, partitions, later, count }) {
    const { node } = random.pick(members);
    const nodes = [...stores(), ...members].map((other) => other.node);
    later(300, 3_000, partitions.isolate(node, nodes));
    count("pdCut");
  },
} satisfies Record<string, Fault>;

/** Nothing is lost or damaged, and nobody is being replaced. */
function isHealthy({ stores, copies }: SimCluster): boolean {
  return stores().every((store) => store.isUp && !store.mayBeLost) && isConverged(stores(), "members", copies) === "";
}

/** Stops each process by either a kill or a power loss. */
function stop(random: SimRandom, processes: readonly SimProcess<unknown>[]): void {
  for (const one of processes) {
    if (random.chance(0.5)) one.kill();
    else one.crash();
  }
}

function shuffled<T>(random: SimRandom, items: readonly T[]): T[] {
  const rest = [...items];
  return items.flatMap(() => rest.splice(random.int(rest.length), 1));
}
