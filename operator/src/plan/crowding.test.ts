import assert from "node:assert/strict";
import type { Host, Observed, ProcessState, StoreRecord } from "./observed.js";
import { plan } from "./plan.js";
import { DISK_LOST, NOW, actionsOf, observed, pdStore, record, region, view, wanted } from "./testing/plan-fixture.js";

const host = (name: string): Host => ({ name, state: "ready", isCordoned: false, labels: { zone: "z", host: name } });
const on = (ordinal: number, name: string, change: Partial<StoreRecord> = {}) =>
  record(ordinal, { host: host(name), createdMs: NOW - 900_000, ...change });
const open = (name: string, readyForMs = 2_000_000) => ({ host: host(name), readySinceMs: NOW - readyForMs });
const PENDING: ProcessState = { kind: "pending", sinceMs: NOW - 5_000, cause: "starting", why: "starting" };

/** Store 3 replaced store 2 beside store 0, and host c came back after that. `added` has registered unless it is pending. */
function crowded(change: Partial<Observed> = {}, ...added: StoreRecord[]): Observed {
  const known = added
    .filter(({ initialised }) => initialised)
    .map(({ ordinal }) => pdStore(ordinal, { regionCount: 0 }));
  return observed({
    stores: [on(0, "a"), on(1, "b"), on(3, "a"), ...added],
    nextOrdinal: 4 + added.length,
    openHosts: [open("a"), open("b"), open("c", 700_000)],
    view: view({ stores: [pdStore(0), pdStore(1), pdStore(3), ...known], regions: [region(5, [0, 1, 3])] }),
    ...change,
  });
}

describe("two stores on one host", () => {
  it("get one more store when a host comes back, and one of them is drained once that serves", () => {
    assert.deepEqual(actionsOf(crowded()), ["add demo-store-4"]);
    assert.match(
      plan(crowded(), wanted(), NOW).actions[0]!.reason,
      /store-0 and demo-store-3 share host a, and c has none/,
    );
    const coming = on(4, "c", { createdMs: NOW - 5_000, initialised: false, process: PENDING });
    assert.deepEqual(actionsOf(crowded({}, coming)), []);
    assert.deepEqual(actionsOf(crowded({}, on(4, "c", { createdMs: NOW - 9_000 }))), ["drain demo-store-3"]);
  });

  it("keep their data where the new store does not start or lands beside another, and it is not tried again", () => {
    const stuck = on(4, "c", { createdMs: NOW - 601_000, initialised: false, process: PENDING });
    assert.deepEqual(actionsOf(crowded({}, stuck)), ["delete the data of demo-store-4"]);
    assert.deepEqual(actionsOf(crowded({}, on(4, "b", { createdMs: NOW - 9_000 }))), ["drain demo-store-4"]);
    assert.deepEqual(actionsOf(crowded({ nextOrdinal: 5 })), []);
  });

  it("are tried once for each host that came back", () => {
    const openHosts = [open("a"), open("b"), open("c", 700_000), open("d", 650_000)];
    assert.deepEqual(actionsOf(crowded({ openHosts, nextOrdinal: 5 })), ["add demo-store-5"]);
    assert.deepEqual(actionsOf(crowded({ openHosts, nextOrdinal: 6 })), []);
  });

  it("stay where the empty host has only just come, or was there when they were placed", () => {
    for (const readyForMs of [200_000, 950_000])
      assert.deepEqual(actionsOf(crowded({ openHosts: [open("a"), open("b"), open("c", readyForMs)] })), []);
  });

  it("get one more store also where the isolation level keeps a dead one from being replaced", () => {
    const labelled = (ordinal: number, name: string) => pdStore(ordinal, { labels: { host: name } });
    const short = region(5, [0, 1, 2], { isFullyReplicated: false, isolationProblem: "too few hosts" });
    const stuck = crowded({
      stores: [on(0, "a"), on(1, "b"), on(2, "gone", { process: DISK_LOST }), on(3, "a")],
      view: view({
        config: { ...view().config, isolationLevel: "host" },
        stores: [labelled(0, "a"), labelled(1, "b"), pdStore(2, { diskLost: true }), labelled(3, "a")],
        regions: [short],
      }),
    });
    assert.deepEqual(actionsOf(stuck, wanted({ isolationLevel: "host" })), ["add demo-store-4"]);
  });

  it("stay while a region is short, and where the spec does not spread over hosts", () => {
    const short = { ...crowded().view!, regions: [region(5, [0, 1, 3], { isFullyReplicated: false })] };
    assert.deepEqual(actionsOf(crowded({ view: short })), []);
    assert.deepEqual(actionsOf(crowded(), wanted({ storePod: { ...wanted().storePod, topologyKeys: ["zone"] } })), []);
  });
});
