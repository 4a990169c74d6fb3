import { equal, rejects } from "node:assert/strict";
import { TestDisk } from "@rhea/testkit";
import type { SnapshotPosition } from "../../snapshot/api.js";
import type { StateMachine } from "../api.js";
import { saveForSending } from "./snapshot-source.js";
import { SnapshotStaging } from "./snapshot-staging.js";

describe("a snapshot that is saved for one transfer", () => {
  it("has the index of entries that were applied while its directory was created", async () => {
    let index = 5;
    const machine: StateMachine = { onApply: () => undefined, onSnapshotSave: async (_, writer) => writer.saved() };
    const staging = new SnapshotStaging(new TestDisk(), "snapshots", 1);
    const saving = saveForSending(staging, machine, (barrier) => barrier.begin({ index } as SnapshotPosition));
    index++;
    equal((await saving).saved.index, 6);
  });

  it("fails if applying stops before the running batch ends", async () => {
    const staging = new SnapshotStaging(new TestDisk(), "snapshots", 1);
    const saving = saveForSending(staging, { onApply: () => undefined }, (barrier) => barrier.cancel());
    await rejects(saving, { code: "SHUTTING_DOWN" });
  });
});
