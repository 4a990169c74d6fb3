import { rejects } from "node:assert/strict";
import { TestDisk } from "@rhea/testkit";
import { SnapshotStaging } from "./snapshot-staging.js";

describe("the staging place of snapshots", () => {
  it("takes in no more at a time than fit together, with what loading them writes: a full disk ends the process", async () => {
    const disk = new TestDisk();
    disk.space = async () => ({ freeBytes: 16 * 2 ** 20 + 1_000, totalBytes: 2 ** 30 });
    const staging = new SnapshotStaging(disk, "snapshots", 1);
    await rejects(staging.receive(400), { code: "DISK_FULL" });
    const [first, second] = [staging.receive(200), staging.receive(200)];
    await rejects(second, { code: "DISK_FULL" });
    await staging.remove(await first);
    await staging.receive(200);
  });
});
