import { deepEqual, equal, ok } from "node:assert/strict";
import type { Disk } from "@rhea/common";
import { createRandom, createSimDisk, TestDisk, VirtualTime } from "@rhea/testkit";
import { fileSnapshotStorage } from "./file-snapshots.js";
import { describeSnapshotStorage, readSnapshot, saveSnapshot } from "../testing/snapshot-storage-suite.js";

const OWNER = { groupId: 7, peerId: 11 };

describeSnapshotStorage("files", () => {
  const disk = new TestDisk();
  return () => fileSnapshotStorage({ disk, directory: "data/state" });
});

describe("snapshot storage: crashes", () => {
  const SEED = Number(process.env["SEED"] ?? 5);

  /** Removes a tree file by file, so that a crash can come between. */
  const stepwise = (disk: Disk): Disk => ({
    ...disk,
    async removeTree(path) {
      for (const name of await disk.list(path).catch(() => [])) await disk.remove(`${path}/${name}`);
      await disk.removeTree(path);
    },
  });

  /**
   * Runs `act` with a crash after its k-th call to the disk, for all k, and looks with several draws of luck at what is
   * left.
   */
  async function everyCrash(
    act: (disk: Disk) => Promise<void>,
    check: (disk: Disk, hasCrashed: boolean, label: string) => Promise<void>,
  ): Promise<number> {
    for (let k = 0; ; k++) {
      const run = { hasEnded: false };
      for (let draw = 0; draw < 12; draw++) {
        const time = new VirtualTime();
        const disk = createSimDisk(time, createRandom(SEED + k * 100 + draw), 1);
        await time.finish(prepare(disk));
        const lastCall = time.count + k;
        run.hasEnded = false;
        void act(stepwise(disk.view())).then(() => (run.hasEnded = true));
        await time.until("the crash", () => run.hasEnded || time.count === lastCall);
        disk.crash();
        await time.finish(check(disk.view(), !run.hasEnded, `SEED=${SEED}: crash after call ${k}, draw ${draw}`));
      }
      if (run.hasEnded) return k;
    }
  }

  const storageOn = (disk: Disk) => fileSnapshotStorage({ disk, directory: "data/state" });
  const OLD = { a: "old state", b: "1" };
  const NEW = { a: "new state ".repeat(100), c: "2" };

  async function prepare(disk: Disk): Promise<void> {
    const storage = storageOn(disk);
    await storage.open(OWNER);
    await saveSnapshot(storage, 5, OLD);
  }

  it("leaves the old snapshot or the new one whole, wherever saving was interrupted @slow", async () => {
    let sawOldOnly = 0;
    let sawNew = 0;
    const calls = await everyCrash(
      async (disk) => {
        const storage = storageOn(disk);
        const { snapshots } = await storage.open(OWNER);
        await saveSnapshot(storage, 9, NEW);
        for (const { directory } of snapshots) await storage.remove(directory);
      },
      async (disk, hasCrashed, label) => {
        const storage = storageOn(disk);
        const { snapshots, damaged } = await storage.open(OWNER);
        deepEqual(damaged, [], label);
        const [newest] = snapshots;
        ok(newest !== undefined, label);
        await storage.verify(newest);
        const isNew = newest.saved.index === 9;
        deepEqual(await readSnapshot(storage, newest), isNew ? NEW : OLD, label);
        if (isNew) sawNew++;
        else {
          sawOldOnly++;
          ok(hasCrashed, label);
        }
        // What is left of the attempt does not stand in the way of the next one.
        await saveSnapshot(storage, 11, NEW);
        equal((await storageOn(disk).open(OWNER)).snapshots[0]?.saved.index, 11, label);
      },
    );
    ok(calls > 10 && sawOldOnly > 0 && sawNew > 0, `${calls} calls, ${sawOldOnly} old, ${sawNew} new`);
  });

  it("never shows a snapshot that is being removed as a damaged one", async () => {
    await everyCrash(
      async (disk) => {
        const storage = storageOn(disk);
        const { snapshots } = await storage.open(OWNER);
        for (const { directory } of snapshots) await storage.remove(directory);
      },
      async (disk, _hasCrashed, label) => {
        const storage = storageOn(disk);
        const { snapshots, damaged } = await storage.open(OWNER);
        deepEqual(damaged, [], label);
        for (const stored of snapshots) await storage.verify(stored);
      },
    );
  });
});
