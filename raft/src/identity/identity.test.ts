import assert from "node:assert/strict";
import { cpSync, existsSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { RheaError, type Scheduler } from "@rhea/common";
import { nodeDisk, nodeScheduler } from "@rhea/common/env-node";
import { folderPerTest } from "@rhea/testkit";
import {
  claimIdentity,
  createIdentity,
  moveIdentity,
  noteFoundFrame,
  recordParticipation,
  readIdentity,
  identityVerifier,
  verifyIdentity,
  type Identity,
  type IdentityDirectories,
} from "./identity.js";
import { watchIdentity, type IdentityWatch } from "./identity-watch.js";
import { bootNonceAfter, type Life } from "./boots.js";
import { IncarnationRegistry } from "./incarnation-registry.js";

const NEW = { clusterId: 1, storeId: 7, name: "a", uuid: "00".repeat(16) };

describe("identity", () => {
  const at = folderPerTest();
  let places: IdentityDirectories;
  beforeEach(async () => {
    places = { disk: nodeDisk, logDirectory: at("log"), dataDirectory: at("data") };
    await createIdentity(places, NEW);
  });
  const file = (where: "log" | "data"): string => at(where, "identity.json");
  const boot = async (name: string, frame: number, participatesIn: "none" | "some" | "all"): Promise<Life> => {
    const random = Buffer.alloc(16, name);
    const claimed = await claimIdentity(places, random);
    await noteFoundFrame(places, claimed, frame);
    if (participatesIn !== "none") await recordParticipation(places, claimed, participatesIn === "some");
    return {
      incarnation: claimed.incarnation,
      bootNonce: bootNonceAfter(claimed.earlierBoots, random),
      logEnd: frame + 1,
    };
  };
  const isRefused = (life: Life, met: Life, heardFrame: number): boolean => {
    const book = IncarnationRegistry.inMemory();
    book.meet(7, met);
    book.hearOfLog(7, met, heardFrame);
    return book.meet(7, life) !== undefined;
  };

  it("is absent at first, then the same at every start with a rising incarnation", async () => {
    const empty = { ...places, logDirectory: at("no log"), dataDirectory: at("no data") };
    assert.equal(await readIdentity(empty), undefined);
    assert.deepEqual(await claimIdentity(places), { ...NEW, incarnation: 1, previousIncarnation: 0, earlierBoots: [] });
    assert.deepEqual(await claimIdentity(places), { ...NEW, incarnation: 2, previousIncarnation: 1, earlierBoots: [] });
  });

  it("tells where each start found the log's end, until one has taken part in all of its groups", async () => {
    const [first, second] = [await boot("a", 1, "all"), await boot("b", 20, "some")];
    await boot("c", 40, "some");
    const last = await boot("d", 99, "all");
    assert.deepEqual([isRefused(last, first, 20), isRefused(last, first, 21)], [false, true]);
    assert.deepEqual([isRefused(last, second, 40), isRefused(last, second, 41)], [false, true]);
    assert.equal((await boot("e", 100, "none")).bootNonce.length, 16);
  });

  it("is known for an image that was taken while it waited: a boot that it has as inactive cannot have written more", async () => {
    const [inactive, active, last] = [
      await boot("a", 20, "none"),
      await boot("b", 20, "some"),
      await boot("c", 99, "none"),
    ];
    assert.deepEqual(
      [isRefused(last, inactive, 20), isRefused(last, inactive, 21), isRefused(last, active, 99)],
      [false, true, false],
    );
  });

  it("refuses data of one start ago beside a log that has run since, and leaves the log fit for its own data", async () => {
    await boot("a", 1, "all");
    const older = await readFile(file("data"));
    const met = await boot("b", 20, "all");
    const newest = await readFile(file("data"));
    writeFileSync(file("data"), older);
    await assert.rejects(boot("c", 30, "none"), { code: "DISK_LOST" });
    writeFileSync(file("data"), newest);
    await claimIdentity(places, Buffer.alloc(16, "d"));
    writeFileSync(file("data"), newest); // that start was cut between its two files
    assert.equal(isRefused(await boot("e", 30, "none"), met, 30), false);
  });

  it("keeps its incarnation until a start has taken part in something, and names the starts before", async () => {
    const start = (name: string) => claimIdentity(places, Buffer.from(name.repeat(16)));
    const first = await start("a");
    const failing = { ...places.disk, open: () => Promise.reject(new Error("EIO")) };
    await assert.rejects(recordParticipation({ ...places, disk: failing }, first), { code: "DISK_FAILED" });
    await recordParticipation(places, first);
    const starts = [await start("b"), await start("c"), await start("d")];
    assert.deepEqual(
      starts.map(({ incarnation, earlierBoots }) => [incarnation, ...earlierBoots]),
      [[2], [2, "62".repeat(8)], [2, "62".repeat(8), "63".repeat(8)]],
    );
    await recordParticipation(places, starts[2] as Identity);
    assert.deepEqual((await start("e")).incarnation, 3);
    // A version that knows nothing of this has run in between.
    await claimIdentity(places);
    assert.deepEqual((await start("f")).incarnation, 5);
  });

  it("goes over to another cluster with everything else as it was, also after a cut between the two files", async () => {
    await claimIdentity(places);
    const before = at("before.json");
    cpSync(file("data"), before);
    await moveIdentity(places, 9, [4]);
    assert.equal((await readIdentity(places))?.data.clusterId, 1);
    await moveIdentity(places, 9, [4, 1]);
    cpSync(before, file("data"));
    await moveIdentity(places, 9, [4, 1]);
    assert.deepEqual(await claimIdentity(places), {
      ...NEW,
      clusterId: 9,
      incarnation: 2,
      previousIncarnation: 1,
      earlierBoots: [],
    });
  });

  it("finishes a start that was cut between the two files", async () => {
    const before = at("before.json");
    cpSync(file("data"), before);
    await claimIdentity(places);
    cpSync(before, file("data"));
    assert.deepEqual(await claimIdentity(places), { ...NEW, incarnation: 1, previousIncarnation: 0, earlierBoots: [] });
  });

  it("finishes a start after any number of starts that were cut between the two files", async () => {
    await claimIdentity(places);
    const { disk } = places;
    const full: IdentityDirectories = {
      ...places,
      disk: {
        ...disk,
        open: (path, options) =>
          path.startsWith(places.dataDirectory) && options.create
            ? Promise.reject(new Error("no space left"))
            : disk.open(path, options),
      },
    };
    for (let i = 0; i < 3; i++) await assert.rejects(claimIdentity(full), /no space left/);
    assert.deepEqual(await claimIdentity(places), { ...NEW, incarnation: 2, previousIncarnation: 1, earlierBoots: [] });
  });

  it("finishes a creation that was cut between the two files", async () => {
    rmSync(file("data"));
    assert.equal((await claimIdentity(places)).incarnation, 1);
  });

  for (const gone of ["log", "data"] as const) {
    it(`is DISK_LOST when the ${gone} directory lost its file`, async () => {
      await claimIdentity(places);
      rmSync(file(gone));
      await assert.rejects(readIdentity(places), { code: "DISK_LOST" });
    });
  }

  it("is DISK_LOST when the data are an older image than one start", async () => {
    const before = at("before.json");
    cpSync(file("data"), before);
    await claimIdentity(places);
    await claimIdentity(places);
    cpSync(before, file("data"));
    await assert.rejects(claimIdentity(places), { code: "DISK_LOST" });
  });

  it("refuses a damaged file", async () => {
    writeFileSync(file("log"), '{"crc":1,"body":"{}"}');
    await assert.rejects(readIdentity(places), { code: "CORRUPTION" });
  });

  it("notices that the directory of a running process was renamed away", async () => {
    const claimed = await claimIdentity(places);
    assert.equal(await verifyIdentity(places, claimed), undefined);
    renameSync(at("data"), at("elsewhere"));
    assert.equal((await verifyIdentity(places, claimed))?.code, "DISK_LOST");
  });

  it("reads the files of a running process again only when they have changed", async () => {
    const claimed = await claimIdentity(places);
    let reads = 0;
    const open: typeof places.disk.open = (...args) => (reads++, places.disk.open(...args));
    const verify = identityVerifier({ ...places, disk: { ...places.disk, open } }, claimed);
    assert.deepEqual([await verify(), await verify(), reads], [undefined, undefined, 2]);
    // In place and as long as before. A file system's clock moves in steps.
    const { ctimeMs, size } = statSync(file("log"));
    while (statSync(file("log")).ctimeMs === ctimeMs) writeFileSync(file("log"), Buffer.alloc(size));
    assert.deepEqual([(await verify())?.code, (await verify())?.code], ["CORRUPTION", "CORRUPTION"]);
  });

  it("makes no directory again that was renamed away before the process took part in anything", async () => {
    const claimed = await claimIdentity(places);
    renameSync(at("log"), at("elsewhere"));
    await assert.rejects(recordParticipation(places, claimed), { code: "DISK_FAILED" });
    assert.equal(existsSync(at("log")), false);
  });

  it("is watched until a directory is lost", async () => {
    const claimed = await claimIdentity(places);
    const scheduler: Scheduler = { ...nodeScheduler, setTimer: (_, run) => nodeScheduler.setTimer(0, run) };
    const lost = new Promise<RheaError>((resolve) =>
      watchIdentity(() => verifyIdentity(places, claimed), scheduler, resolve),
    );
    renameSync(at("log"), at("elsewhere"));
    assert.equal((await lost).code, "DISK_LOST");
  });

  it("ends a process whose writes fail because its disk is gone by that, whoever finds it first", async () => {
    const claimed = await claimIdentity(places);
    const endedBy = async (error: RheaError): Promise<string> => {
      const ended = new Promise<RheaError>((resolve) => {
        const watch = watchIdentity(() => verifyIdentity(places, claimed), nodeScheduler, resolve);
        watch.fail(error);
        watch.close();
      });
      return (await ended).code;
    };
    const read = await readFile(at("nothing")).catch((error: unknown) => RheaError.from(error));
    assert.ok(read instanceof RheaError);
    assert.equal(await endedBy(read), "INTERNAL");
    renameSync(at("log"), at("elsewhere"));
    assert.equal(await endedBy(read), "DISK_LOST");
    assert.equal(await endedBy(new RheaError("DISK_FAILED", "EIO")), "DISK_LOST");
    assert.equal(await endedBy(new RheaError("SHUTTING_DOWN", "it is told to")), "SHUTTING_DOWN");
  });

  it("ends a process whose disk fails by that, also where the identity cannot be read either", async () => {
    const claimed = await claimIdentity(places);
    const eio = Object.assign(new Error("EIO: i/o error, read"), { code: "EIO", syscall: "read" });
    const failing = { ...places, disk: { ...places.disk, stat: () => Promise.reject(eio) } };
    const endedBy = (first: (watch: IdentityWatch) => void): Promise<RheaError> =>
      new Promise((resolve) => {
        const scheduler: Scheduler = { ...nodeScheduler, setTimer: (_, run) => nodeScheduler.setTimer(0, run) };
        first(watchIdentity(() => verifyIdentity(failing, claimed), scheduler, resolve));
      });
    const written = new RheaError("DISK_FAILED", "a write failed");
    assert.equal(await endedBy((watch) => watch.fail(written)), written);
    const { code, message } = await endedBy(() => undefined);
    assert.equal(code, "DISK_FAILED");
    assert.match(message, /identity.*EIO/);
  });
});
