import { equal, match, notEqual, rejects } from "node:assert/strict";
import type { RheaError } from "@rhea/common";
import { settle, TestDisk } from "@rhea/testkit";
import { IncarnationRegistry } from "./incarnation-registry.js";

describe("incarnation registry", () => {
  const failures: RheaError[] = [];
  const life = (incarnation: number, nonce = "a") => ({ incarnation, bootNonce: Buffer.from(nonce) });
  const open = (disk: TestDisk): Promise<IncarnationRegistry> =>
    IncarnationRegistry.open({ disk, directory: "log", onFailed: (error) => failures.push(error) });

  it("refuses an older incarnation and another boot of the same one, also after a restart", async () => {
    const disk = new TestDisk();
    const first = await open(disk);
    equal(first.meet(3, life(5)), undefined);
    await first.whenDurable(3);
    for (const book of [first, await open(disk)]) {
      match(book.meet(3, life(4))?.message ?? "", /incarnation 4 after 5 was seen.*replace the store/);
      equal(book.meet(3, life(5, "b"))?.code, "STALE_IDENTITY");
      equal(book.meet(3, life(5)), undefined);
      equal(book.meet(4, life(1)), undefined);
    }
  });

  it("refuses a newer incarnation whose log is older than what was heard of it, also after a restart and after PD told of the incarnation", async () => {
    const disk = new TestDisk();
    const first = await open(disk);
    first.meet(3, { ...life(5), logEnd: 10 });
    first.hearOfLog(3, life(5), 40);
    first.hearOfLog(3, life(4), 90);
    first.keepLogs();
    await first.whenDurable(3);
    await settle();
    for (const book of [first, await open(disk)]) {
      equal(book.meet(3, life(6)), undefined);
      match(book.meet(3, { ...life(6), logEnd: 40 })?.message ?? "", /ends before frame 40 after 40 was durable/);
      equal(book.meet(3, { ...life(6), logEnd: 41 }), undefined);
    }
  });

  it("takes another boot of an incarnation that has not taken part in anything, if it names the one that was met", async () => {
    const disk = new TestDisk();
    const book = await open(disk);
    const boot = (name: string, ...earlier: string[]) => ({
      ...life(5, name.repeat(16) + earlier.map((other) => other.repeat(8)).join("")),
    });
    equal(book.meet(3, boot("a")), undefined);
    equal(book.meet(3, boot("c", "a", "b")), undefined);
    equal(book.meet(3, boot("a"))?.code, "STALE_IDENTITY");
    equal(book.meet(3, boot("d", "a", "b"))?.code, "STALE_IDENTITY");
    book.hearOfLog(3, boot("c"), 40);
    book.keepLogs();
    await book.whenDurable(3);
    await settle();
    for (const each of [book, await open(disk)]) {
      match(each.meet(3, { ...boot("e", "c"), logEnd: 40 })?.message ?? "", /ends before frame 40/);
      equal(each.meet(3, { ...boot("c", "a", "b"), logEnd: 20 }), undefined);
    }
    equal(book.meet(3, { ...boot("e", "c"), logEnd: 41 }), undefined);
  });

  it("says that an incarnation is durable only when it is, one write for all that came meanwhile", async () => {
    const disk = new TestDisk();
    let writes = 0;
    disk.intercept = (call) => {
      if (call === "datasync") writes++;
    };
    const book = await open(disk);
    book.meet(1, life(1));
    const first = book.whenDurable(1);
    notEqual(first, undefined);
    for (let id = 2; id < 50; id++) book.meet(id, life(1));
    await first;
    for (let id = 1; id < 50; id++) await book.whenDurable(id);
    equal(book.whenDurable(1), undefined);
    equal(writes <= 2, true);
    equal((await open(disk)).meet(49, life(0))?.code, "STALE_IDENTITY");
  });

  it("takes a newer incarnation that comes while the one before is being written", async () => {
    const disk = new TestDisk();
    const book = await open(disk);
    let release: () => void = () => undefined;
    disk.intercept = (call) => (call === "datasync" ? new Promise<void>((resolve) => (release = resolve)) : undefined);
    book.meet(1, life(1));
    while (disk.openFiles === 0) await Promise.resolve();
    book.meet(1, life(2));
    disk.intercept = undefined;
    release();
    await book.whenDurable(1);
    equal((await open(disk)).meet(1, life(1))?.code, "STALE_IDENTITY");
  });

  it("stops the process when it cannot be written", async () => {
    const disk = new TestDisk();
    disk.intercept = (call) => {
      if (call === "datasync") throw new Error("EIO");
    };
    const book = await open(disk);
    book.meet(1, life(1));
    let isDurable = false;
    void book.whenDurable(1)?.then(() => (isDurable = true));
    await settle();
    equal(failures.pop()?.code, "DISK_FAILED");
    equal(isDurable, false);
  });

  it("refuses a damaged file", async () => {
    const disk = new TestDisk();
    const book = await open(disk);
    book.meet(1, life(1));
    await book.whenDurable(1);
    const file = disk.files.get("log/lives.json");
    if (file !== undefined) file.bytes[30] = 1 + (file.bytes[30] ?? 0);
    await rejects(open(disk), { code: "CORRUPTION" });
  });
});
