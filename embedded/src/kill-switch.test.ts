import assert from "node:assert/strict";
import { deferred, type RheaError } from "@rhea/common";
import { TestDisk, VirtualTime } from "@rhea/testkit";
import { KillSwitch } from "./kill-switch.js";
import { killableDisk } from "./killable-env.js";

describe("a kill switch", () => {
  function make() {
    const time = new VirtualTime();
    const thrown: RheaError[] = [];
    return { time, thrown, killSwitch: new KillSwitch(time.scheduler, (error) => thrown.push(error)) };
  }

  it("reports what a scheduled callback throws", async () => {
    const { time, thrown, killSwitch } = make();
    killSwitch.scheduler.nextTurn(() => assert.fail("a turn"));
    killSwitch.scheduler.setTimer(1, () => assert.fail("a timer"));
    await time.advance(1);
    assert.equal(thrown.map(({ message }) => message).join(), "a turn,a timer");
  });

  it("runs nothing once it is killed", async () => {
    const { time, thrown, killSwitch } = make();
    killSwitch.scheduler.nextTurn(() => assert.fail("a turn"));
    killSwitch.scheduler.setTimer(1, () => assert.fail("a timer"));
    await killSwitch.kill();
    killSwitch.scheduler.setTimer(1, () => assert.fail("a later timer"));
    await time.advance(10);
    assert.deepEqual(thrown, []);
  });

  it("passes on the option to free a file in steps", async () => {
    const [disk, calls] = [new TestDisk(), [] as unknown[]];
    disk.remove = async (...args) => void calls.push(args);
    await killableDisk(make().killSwitch, disk).remove("log", { gradually: true });
    assert.deepEqual(calls, [["log", { gradually: true }]]);
  });

  it("begins no write, reports none that was under way, and closes files only after it", async () => {
    const { time, killSwitch } = make();
    const disk = new TestDisk();
    const file = await killableDisk(killSwitch, disk).open("log", { create: true });
    const slow = deferred();
    disk.intercept = () => slow.promise;
    let reports = 0;
    const write = (text: string, at: number) => file.write(at, [Buffer.from(text)]).finally(() => reports++);
    void write("a", 0);
    const released = killSwitch.kill();
    void write("b", 1);
    await time.settle();
    assert.equal(disk.openFiles, 1);
    slow.resolve();
    await time.finish(released);
    assert.deepEqual([String(disk.files.get("log")?.bytes), reports, disk.openFiles], ["a", 0, 0]);
  });
});
