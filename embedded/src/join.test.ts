import assert from "node:assert/strict";
import type { Admin } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { StoreState } from "@rhea/proto";
import { settle, VirtualTime } from "@rhea/testkit";
import { joinHooks } from "./join.js";
import { settingsOf } from "./options.js";
import { planNode } from "./plan.js";

/** A node that replaces store 7, with which PD has just lost contact. */
function joining(name: string) {
  const plan = planNode(
    settingsOf({
      placementDriverOptions: { fake: false, initialPdServerList: "127.0.0.1:7400" },
      storeEngineOptions: { rocksDBOptions: { dbPath: "db" }, serverAddress: { port: 8181 } },
      insecure: true,
      replacesStore: 7,
    }),
  );
  assert.ok(plan.kind === "pd");
  const store = { storeId: 7, name: "old", address: "127.0.0.1:8182", state: StoreState.STORE_UP };
  const info = { store, connected: false, diskLost: false, lastHeartbeatMsAgo: 0 };
  const events: string[] = [];
  const connect = () =>
    ({
      stores: () => Promise.resolve([info]),
      reportDiskLost: () => Promise.resolve(events.push("lost")),
      drainStore: () => Promise.resolve(events.push("drained")),
      close: () => undefined,
    }) as unknown as Admin;
  const time = new VirtualTime();
  const node = { hasStarted: false };
  const hooks = joinHooks(plan, {
    name,
    scheduler: time.scheduler,
    asStore: connect,
    asClient: connect,
    hasStarted: () => node.hasStarted,
    onFatal: ({ code }) => void events.push(code),
  });
  return { hooks, time, info, events, node };
}

describe("a node that joins PD", () => {
  for (const [what, later, expected] of [
    ["retires a store that stays silent", { lastHeartbeatMsAgo: 30_500 }, "lost,drained"],
    ["does not retire a store that comes back", { connected: true }, "INVALID_CONFIG"],
    ["does not retire a store just after a PD failover", { lastHeartbeatMsAgo: 100 }, "INVALID_CONFIG"],
  ] as const) {
    it(what, async () => {
      const { hooks, time, info, events } = joining("new");
      const done = hooks.beforeRegistering().catch((error: unknown) => events.push(RheaError.from(error).code));
      await settle();
      assert.equal(events.length, 0);
      Object.assign(info, later);
      await time.advance(31_000);
      await done;
      assert.equal(events.join(), expected);
    });
  }

  it("retires a store of its own name at once, and gives up if PD never accepts it", async () => {
    const { hooks, time, events } = joining("old");
    assert.deepEqual(await hooks.beforeRegistering(), [7]);
    await time.advance(30_000);
    assert.deepEqual(events, ["lost", "drained", "UNAVAILABLE"]);
  });

  it("is stopped by a refusal only if PD has never accepted it", async () => {
    const { hooks, time, events, node } = joining("new");
    hooks.onJoinFailed(new RheaError("PERMISSION_DENIED", "refused"));
    hooks.onFirstJoin();
    hooks.onJoinFailed(new RheaError("STALE_IDENTITY", "refused"));
    node.hasStarted = true;
    await time.advance(30_000);
    assert.deepEqual(events, ["STALE_IDENTITY"]);
  });
});
