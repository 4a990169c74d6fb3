/**
 * Faults of single stores, their disks and the links between them. Each schedules its own end, if it needs one. A fault
 * stops a store only while all are up (`mayTakeDown`), but pauses and partitions may overlap and cost a quorum for a
 * while. None destroys synced data.
 *
 * The nemesis runs until `crash` and `partition` have been counted under those names.
 */
import { randomLeader, mayTakeDown, type Fault } from "./sim-cluster.js";

export const STORE_FAULTS = {
  crash(cluster) {
    if (!mayTakeDown(cluster)) return;
    const store = cluster.random.pick(cluster.stores());
    store.crash();
    cluster.count("crash");
    store.startLater(50, 1_500);
  },
  kill(cluster) {
    if (!mayTakeDown(cluster)) return;
    const store = randomLeader(cluster)?.store ?? cluster.random.pick(cluster.stores());
    store.kill();
    cluster.count("kill");
    store.startLater(50, 1_000);
  },
  partition(cluster) {
    const { random, stores, partitions, later, count } = cluster;
    const store = randomLeader(cluster)?.store ?? random.pick(stores());
    const nodes = stores().map(({ node }) => node);
    later(500, 2_500, partitions.isolate(store.node, nodes));
    count("partition");
  },
  oneWay({ random, stores, partitions, later, count }) {
    const [a, b] = [random.pick(stores()), random.pick(stores())];
    if (a === b) return;
    count("oneWay");
    later(300, 2_000, partitions.block([[a.node, b.node]]));
  },
  reset({ random, stores, net, count }) {
    net.reset(random.pick(stores()).node, random.pick(stores()).node);
    count("reset");
  },
  pause({ random, stores, pickAny, count }) {
    const store = pickAny(stores().filter(({ engine }) => engine !== undefined));
    if (store === undefined) return;
    store.pause(random.between(200, 2_500));
    count("pause");
  },
  slowDisk({ random, stores, later, count }) {
    const { disk } = random.pick(stores());
    disk.slowByMs = random.between(5, 60);
    count("slowDisk");
    later(500, 2_000, () => (disk.slowByMs = 0));
  },
  diskError(cluster) {
    if (!mayTakeDown(cluster)) return;
    const { random, stores, later, count } = cluster;
    const store = random.pick(stores());
    store.disk.failNext(random.chance(0.5) ? "write" : "datasync", random.chance(0.5) ? "EIO" : "ENOSPC", 1);
    count("diskError");
    later(300, 800, () => {
      store.disk.failNext("write", "EIO", 0);
      store.disk.failNext("datasync", "EIO", 0);
      store.start();
    });
  },
  clockJump({ random, stores, count }) {
    random.pick(stores()).jumpWall(random.between(-600_000, 600_000));
    count("clockJump");
  },
  loss({ random, net, later, count }) {
    Object.assign(net.faults, {
      lossRatio: random.fraction() * 0.2,
      duplicateRatio: random.fraction() * 0.1,
      reorderRatio: random.fraction() * 0.1,
    });
    count("loss");
    later(500, 3_000, () => Object.assign(net.faults, { lossRatio: 0, duplicateRatio: 0, reorderRatio: 0 }));
  },
  /** Lets a leader send to only one other store and then kills it, so that its followers' logs differ. */
  stormyLeader(cluster) {
    const { random, stores, partitions, later, count } = cluster;
    const leader = randomLeader(cluster)?.store;
    if (leader === undefined) return;
    const others = stores().filter((store) => store !== leader);
    const reachable = random.pick(others);
    const heal = partitions.block(
      others.filter((other) => other !== reachable).map((other) => [leader.node, other.node]),
    );
    count("stormyLeader");
    later(10, 200, () => {
      if (mayTakeDown(cluster)) {
        leader.kill();
        leader.startLater(20, 600);
      }
      heal();
    });
  },
} satisfies Record<string, Fault>;
