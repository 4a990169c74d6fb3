import assert from "node:assert/strict";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { silentLogger, type Disk } from "@rhea/common";
import { nodeDisk, nodeScheduler } from "@rhea/common/env-node";
import { createIdentity } from "@rhea/raft";
import { VirtualTime, folderPerTest } from "@rhea/testkit";
import { deleteStaleDataLater, finishSettingAside, removeProgressFile, setAside } from "./stale-data.js";

describe("data that an older disk has brought", () => {
  const inFolder = folderPerTest();
  const placesOn = (disk: Disk) => ({ disk, dataDirectory: inFolder("data"), logDirectory: inFolder("log") });
  const identity = { clusterId: 1, storeId: 5, name: "a", uuid: "1f", incarnation: 0 };
  const places = () => placesOn(nodeDisk);

  const fill = async () => {
    rmSync(inFolder(), { recursive: true });
    for (const path of ["data/leveldb", "data/kept", "log"]) mkdirSync(inFolder(path), { recursive: true });
    for (const path of ["data/leveldb/1", "log/1.wal", "log/lost+found"]) writeFileSync(inFolder(path), path);
    await createIdentity(places(), identity);
  };
  const names = (path: string) => readdirSync(inFolder(path)).sort();

  it("are moved whole, wherever the move was cut, and nothing of the new store goes with them", async () => {
    const RENAMES = 7; // two notes and five entries
    for (let cut = 0; cut <= RENAMES; cut++) {
      await fill();
      let left = cut;
      const rename: Disk["rename"] = async (from, to) => {
        if (left-- === 0) throw new Error("the machine has stopped");
        return nodeDisk.rename(from, to);
      };
      const moving = setAside(placesOn({ ...nodeDisk, rename }), identity, false);
      if (cut < RENAMES) await assert.rejects(moving, /has stopped/);
      else await moving;
      if (cut === 0) {
        assert.equal(await finishSettingAside(places()), undefined, "it had not begun");
        assert.ok(names("data").includes("leveldb"));
        continue;
      }
      assert.equal(await finishSettingAside(places()), 5);
      writeFileSync(inFolder("data/new"), "");
      assert.equal(await finishSettingAside(places()), 5, "until the new store has an identity");
      await removeProgressFile(places());
      assert.equal(await finishSettingAside(places()), undefined);
      assert.deepEqual(names("data"), ["new", "older-5"]);
      assert.deepEqual(names("data/older-5"), ["identity.json", "kept", "leveldb"]);
      assert.deepEqual(names("log"), ["lost+found", "older-5"]);
      assert.deepEqual(names("log/older-5"), ["1.wal", "identity.json"]);
    }
  });

  it("stay where they are when another process has taken the directories", async () => {
    await fill();
    await createIdentity(places(), { ...identity, storeId: 9, uuid: "2f" });
    await assert.rejects(setAside(places(), identity, false), { code: "DISK_LOST" });
    assert.ok(names("data").includes("leveldb"));
  });

  it("are not deleted where something among them is to stay until a person drops it", async () => {
    await fill();
    await setAside(places(), identity, true);
    const now = { keepMs: 0, reserveBytes: 2 ** 60 };
    (
      await deleteStaleDataLater({ directories: places(), scheduler: nodeScheduler, logger: silentLogger, ...now })
    ).close();
    assert.deepEqual(names("data"), ["begins-anew.json", "older-5-pinned"]);
  });

  it("are not polled again if the store closes during a poll", async () => {
    await fill();
    await setAside(places(), identity, false);
    const time = new VirtualTime();
    let [calls, onPoll] = [0, (): void => undefined];
    const space = async () => {
      calls++;
      onPoll();
      return { freeBytes: 1, totalBytes: 1 };
    };
    const options = { scheduler: time.scheduler, logger: silentLogger, keepMs: 3_600_000, reserveBytes: 0 };
    const deletion = await deleteStaleDataLater({ ...options, directories: placesOn({ ...nodeDisk, space }) });
    [calls, onPoll] = [0, () => deletion.close()];
    await time.advance(1_800_000);
    assert.equal(calls, 2); // one poll of both directories
  });

  it("are deleted after the delay, and at once where the disk is short of space", async () => {
    const deletion = (keepMs: number, reserveBytes: number) =>
      deleteStaleDataLater({
        directories: places(),
        scheduler: nodeScheduler,
        logger: silentLogger,
        keepMs,
        reserveBytes,
      });
    for (const [keepMs, reserveBytes, isCached] of [
      [3_600_000, 0, true],
      [3_600_000, 2 ** 60, false],
      [0, 0, false],
    ] as const) {
      await fill();
      await setAside(places(), identity, false);
      (await deletion(keepMs, reserveBytes)).close();
      assert.equal(names("data").includes("older-5"), isCached);
      assert.equal(names("log").includes("older-5"), isCached);
    }
  });
});
