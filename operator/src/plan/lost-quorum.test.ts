import assert from "node:assert/strict";
import type { PdStore, StoreRecord } from "./observed.js";
import {
  DISK_LOST,
  KILLED,
  NOW,
  actionsOf,
  blockedOf,
  observed,
  pdRecord,
  pdStore,
  record,
  region,
  view,
} from "./testing/plan-fixture.js";

const COMMAND = /kubectl rhea recover demo \(without Kubernetes: rheactl recover\)/;
const BANNED = { state: "tombstone", drainOrigin: "recovery" } as const;

function twoDown(
  store: Partial<StoreRecord>,
  pd: Partial<PdStore> = {},
  regions = [region(5, [0, 1, 2], { hasQuorum: false })],
) {
  const silent = { state: "disconnected", heartbeatMsAgo: 30_000, ...pd } as const;
  return observed({
    stores: [record(0), record(1, store), record(2, store)],
    view: view({ stores: [pdStore(0), pdStore(1, silent), pdStore(2, silent)], regions }),
  });
}

describe("plan: a lost quorum", () => {
  it("names the missing stores and the command first", () => {
    for (const store of [{ process: DISK_LOST }, {}]) {
      const [first = ""] = blockedOf(twoDown(store)).split("\n");
      assert.match(first, /bring back demo-store-1, demo-store-2/);
      assert.match(first, COMMAND);
    }
  });

  it("suggests no recovery for stores that are restarting, or for a minority", () => {
    assert.doesNotMatch(blockedOf(twoDown({ process: KILLED })), COMMAND);
    assert.doesNotMatch(blockedOf(twoDown({ process: DISK_LOST }, {}, [region(5, [0, 1, 2, 3, 4])])), COMMAND);
  });

  it("is reported once stores that stay unready have run for longer than a start takes", () => {
    const unreadyFor = (ms: number) =>
      twoDown({ process: { kind: "running", sinceMs: NOW - ms, isReady: false } }, { heartbeatMsAgo: 120_000 });
    assert.doesNotMatch(blockedOf(unreadyFor(5_000)), COMMAND);
    assert.match(blockedOf(unreadyFor(60_000)), COMMAND);
  });

  it("neither stops nor removes stale stores that a recovery needs", () => {
    assert.doesNotMatch(actionsOf(twoDown({}, { diskLost: true })).join(), /demo-store-[012]/);
  });

  it("names the command while PD knows no regions", () => {
    for (const change of [{ isPartial: true }, { recordsLost: "it is empty" }] as const)
      assert.match(blockedOf(observed({ view: view({ ...change, regions: [] }) })), COMMAND);
  });

  it("names --reset-pd only when most PD members are on lost nodes", () => {
    const host = { name: "node", state: "notReady", isCordoned: false, labels: {} } as const;
    const withLost = (count: number) =>
      observed({ view: undefined, pds: [0, 1, 2].map((at) => pdRecord(at, at < count ? { host } : {})) });
    assert.match(blockedOf(withLost(2)), /nodes of demo-pd-0, demo-pd-1; .*recover demo --reset-pd/);
    assert.doesNotMatch(blockedOf(withLost(1)), /recover/);
  });

  it("replaces the stores that a recovery has declared lost, while regions have one voter", () => {
    const seen = twoDown({ process: DISK_LOST, directory: "missing" }, BANNED, [
      region(5, [0], { isFullyReplicated: false }),
    ]);
    assert.match(actionsOf(seen).join(), /delete.*demo-store-1.*delete.*demo-store-2.*add.*demo-store-3/);
    assert.doesNotMatch(blockedOf(seen), COMMAND);
  });

  it("keeps their volumes, but not their pods, until all regions are fully replicated", () => {
    const actions = (pd: Partial<PdStore>, isFullyReplicated: boolean) =>
      actionsOf(twoDown({ process: DISK_LOST }, pd, [region(5, [0]), region(6, [0], { isFullyReplicated })])).join();
    assert.doesNotMatch(actions(BANNED, false), /delete/);
    assert.match(actions(BANNED, false), /stop.*demo-store-1.*stop.*demo-store-2.*add.*demo-store-3/);
    assert.match(actions(BANNED, true), /delete.*demo-store-1.*delete.*demo-store-2/);
    assert.match(actions({ state: "tombstone" }, false), /delete.*demo-store-1/);
  });
});
