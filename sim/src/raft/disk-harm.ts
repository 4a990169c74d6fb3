/** Harm that no process may survive unnoticed: a flipped bit, a disk that is gone, an older image brought back. */
import type { RaftProcess } from "./raft-process.js";
import type { RaftStage } from "./raft-stage.js";

export interface HarmSetting extends RaftStage {
  /** Whether all is well but for this, so that what is left can mend it. */
  readonly isWell: () => boolean;
  /** Whether a running store has spoken with another's present life. */
  readonly hasMet: (store: RaftProcess, other: RaftProcess) => boolean;
}

/** Frames written after a flipped byte at least: the newest two may be cut without a word, as a crash tears them. */
const FRAMES_AFTER_FLIP = 4;
/** How long a store with an older image tries to take part. */
const OUTLAW_MS = 500;

/** Harms the disk of a store that runs, and restarts it. */
export type DiskHarm = (setting: HarmSetting, store: RaftProcess) => void;

export function flipBit({ random, count }: HarmSetting, store: RaftProcess): void {
  const syncs = store.log?.stats().syncs ?? 0;
  const safe = store.syncedSizes.findLast((size) => size.syncs + FRAMES_AFTER_FLIP <= syncs);
  if (safe === undefined || safe.bytes < 8 || store.disk.sizeOf(safe.path) < safe.bytes) return;
  store.isDamaged = true;
  store.kill();
  store.disk.flipBit(safe.path, random.int(safe.bytes));
  count("flipBit");
  store.startLater(20, 300);
}

export function loseDisk({ count }: HarmSetting, store: RaftProcess): void {
  store.isDamaged = true;
  store.crash();
  store.disk.wipe();
  count("loseDisk");
  store.startLater(20, 300);
}

/**
 * An image is taken, two more lives go by, then the image comes back. PD refuses it; where it starts all the same (PD cannot be asked),
 * the other stores must: they have met the newer life.
 */
export function bringBackOldImage(setting: HarmSetting, store: RaftProcess): void {
  const { queue, random, later, count } = setting;
  const bringBack = store.disk.image();
  const isFree = (): boolean => store.host !== undefined && !store.isDamaged && !store.isLost;
  const restart = (): void => {
    if (!isFree()) return;
    store.kill();
    queue.plan(5, () => store.start());
  };
  later(100, 600, () => {
    if (!isFree()) return;
    // One life or two that the image does not know; each speaks with everybody.
    restart();
    if (random.chance(0.5)) queue.plan(100, restart);
    queue.plan(200, () => {
      for (const node of store.host?.groups() ?? []) node.campaign();
    });
    later(250, 450, () => {
      if (!isFree() || !setting.isWell()) return;
      const others = setting.stores().filter((other) => other !== store);
      const isKnown = others.every((other) => other.isUp && setting.hasMet(other, store));
      store.isDamaged = true;
      store.isOutlaw = isKnown && random.chance(0.7);
      count(store.isOutlaw ? "outlaw" : "oldImage");
      store.crash();
      bringBack();
      store.startLater(5, 100);
      if (store.isOutlaw) queue.plan(OUTLAW_MS, () => banish(store));
    });
  });
}

/** Ends the life of a store that nobody may listen to. */
export function banish(store: RaftProcess): void {
  if (!store.isOutlaw) return;
  store.kill();
  store.isLost = true;
  store.isOutlaw = false;
}
