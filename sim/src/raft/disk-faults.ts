/**
 * Disk faults that a store must detect: a flipped bit, a lost disk, and a rollback to an older image. Each sets
 * `isDamaged` before the restart, since a store that reports corruption without that flag is a violation. The caller
 * must ensure that the cluster is otherwise healthy, so that the other replicas have every committed entry.
 */
import type { RaftProcess } from "./raft-process.js";
import type { RaftContext } from "./raft-context.js";

export interface DiskFaultContext extends RaftContext {
  /** Whether the cluster is otherwise healthy, so that the remaining replicas can repair the damage. */
  readonly isHealthy: () => boolean;
  /** Whether a running store has completed a handshake with another's present incarnation. */
  readonly hasHandshake: (store: RaftProcess, other: RaftProcess) => boolean;
}

/** At least this many frames must follow a flipped bit, because recovery may drop the newest two as a torn tail. */
const FRAMES_AFTER_FLIP = 4;
/** How long a store with an older image tries to rejoin. */
const STALE_DISK_MS = 500;

/** Damages the disk of a store that runs, and restarts it. */
export type DiskFault = (context: DiskFaultContext, store: RaftProcess) => void;

export function flipBit({ random, count }: DiskFaultContext, store: RaftProcess): void {
  const syncs = store.log?.stats().syncs ?? 0;
  const safe = store.syncedSizes.findLast((size) => size.syncs + FRAMES_AFTER_FLIP <= syncs);
  if (safe === undefined || safe.bytes < 8 || store.disk.sizeOf(safe.path) < safe.bytes) return;
  store.isDamaged = true;
  store.kill();
  store.disk.flipBit(safe.path, random.int(safe.bytes));
  count("flipBit");
  store.startLater(20, 300);
}

export function loseDisk({ count }: DiskFaultContext, store: RaftProcess): void {
  store.isDamaged = true;
  store.crash();
  store.disk.wipe();
  count("loseDisk");
  store.startLater(20, 300);
}

/**
 * Takes a disk image, restarts the store, and then restores the image. PD must refuse the store. If PD is unreachable,
 * the other stores must, because they have seen the newer incarnation.
 */
export function rollBackDisk(context: DiskFaultContext, store: RaftProcess): void {
  const { queue, random, later, count } = context;
  const restore = store.disk.image();
  const isFree = (): boolean => store.host !== undefined && !store.isDamaged && !store.isLost;
  const restart = (): void => {
    if (!isFree()) return;
    store.kill();
    queue.plan(5, () => store.start());
  };
  later(100, 600, () => {
    if (!isFree()) return;
    // One incarnation or two that the image does not know; each connects to all stores.
    restart();
    if (random.chance(0.5)) queue.plan(100, restart);
    queue.plan(200, () => {
      for (const node of store.host?.groups() ?? []) node.campaign();
    });
    later(250, 450, () => {
      if (!isFree() || !context.isHealthy()) return;
      const others = context.stores().filter((other) => other !== store);
      const isKnown = others.every((other) => other.isUp && context.hasHandshake(other, store));
      store.isDamaged = true;
      // With this flag the store skips PD's check. That is safe only if all others know its newer incarnation.
      store.hasStaleDisk = isKnown && random.chance(0.7);
      count(store.hasStaleDisk ? "outlaw" : "oldImage");
      store.crash();
      restore();
      store.startLater(5, 100);
      if (store.hasStaleDisk) queue.plan(STALE_DISK_MS, () => retireStale(store));
    });
  });
}

/** Permanently stops a store that runs from a stale disk. */
export function retireStale(store: RaftProcess): void {
  if (!store.hasStaleDisk) return;
  store.kill();
  store.isLost = true;
  store.hasStaleDisk = false;
}
