import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { VirtualTime } from "@rhea/testkit";
import { RESOURCES } from "../../../kube/index.js";
import type { PdOperation } from "../../../plan/index.js";
import { operation, pdStore } from "../../../plan/testing/plan-fixture.js";
import { EventRecorder } from "../../../runtime/index.js";
import { recordActionEvents, recordRepairEvents, recordSlowStoreEvents } from "./events.js";
import { ReconcilerState } from "../reconciler-state.js";
import { makeFixture } from "../testing/platform-fixture.js";

const repair = (operationId: number, change: Partial<PdOperation> = {}) =>
  operation({
    operationId,
    kind: "rebuild-peer",
    origin: "checker",
    reason: `region 5 has peer ${operationId} broken: quarantined`,
    ...change,
  });

describe("events of actions", () => {
  it("are limited, except for the addition and deletion of members", async () => {
    const api = makeFixture();
    const { clock, scheduler } = new VirtualTime();
    const logger = silentLogger;
    const events = new EventRecorder({ client: api.kube, clock, scheduler, logger, controller: "c", instance: "i" });
    const context = { deps: { events, logger }, objects: api.objects(), reconcilerState: new ReconcilerState("uid") };
    for (const kind of ["restartProcess", "addStore", "deleteStore"] as const)
      for (let ordinal = 0; ordinal < 40; ordinal++)
        recordActionEvents(context, [
          { kind, name: `demo-store-${ordinal}`, ordinal, reason: "", proof: "", undo: "" },
        ]);
    await events.close();
    const { items } = await api.kube.list(RESOURCES.events, { namespace: "ns" });
    const count = (reason: string) => items.filter((event) => event.reason === reason).length;
    assert.deepEqual(["RestartProcess", "AddStore", "DeleteStore"].map(count), [25, 40, 40]);
  });

  it("are one for all regions of a store that is replaced", () => {
    const notes: string[] = [];
    const deps = { events: { record: ({ note }: { note: string }) => void notes.push(note) }, logger: silentLogger };
    const context = { deps, objects: makeFixture().objects(), reconcilerState: new ReconcilerState("uid") };
    const repair = {
      kind: "replacePeer",
      fromStoreId: 1,
      fromName: "a",
      reason: "a is dead",
      proof: "",
      undo: "",
    } as const;
    recordActionEvents(
      context,
      [5, 6].map((regionId) => ({ ...repair, regionId })),
    );
    assert.deepEqual(notes, ["replace the peers on a: a is dead"]);
  });
});

describe("events of broken replicas", () => {
  it("are recorded once for each repair, and not of what was over long before the operator began", () => {
    const notes: string[] = [];
    const events = {
      record: ({ reason, note }: { reason: string; note: string }) => void notes.push(`${reason} ${note}`),
    };
    const context = {
      deps: { events, logger: silentLogger },
      objects: makeFixture().objects(),
      reconcilerState: new ReconcilerState("uid"),
    };
    const record = (...operations: PdOperation[]) => recordRepairEvents(context, operations);
    const done = { isRunning: false, succeeded: true };
    record(repair(1), repair(2, { kind: "balance-region" }), repair(3, { ...done, finishedMsAgo: 300_000 }));
    record(repair(1, { ...done, finishedMsAgo: 2_000 }), repair(4));
    record(repair(1, { ...done, finishedMsAgo: 4_000 }), repair(4));
    assert.deepEqual(notes, [
      "ReplicaBroken region 5 has peer 1 broken: quarantined",
      "ReplicaBroken region 5 has peer 4 broken: quarantined",
    ]);
  });
});

describe("events of slow stores", () => {
  it("name store and cause once, also the second time", () => {
    const notes: string[] = [];
    const context = {
      deps: { events: { record: ({ note }: { note: string }) => void notes.push(note) }, logger: silentLogger },
      objects: makeFixture().objects(),
      reconcilerState: new ReconcilerState("uid"),
    };
    const [healthy, slow] = [pdStore(0), pdStore(0, { name: "s", slowness: "slow disk" })];
    for (const store of [healthy, slow, slow, healthy, slow]) recordSlowStoreEvents(context, [store]);
    assert.deepEqual(notes, ["s has a slow disk", "no store is slow any more", "s has a slow disk"]);
  });
});
