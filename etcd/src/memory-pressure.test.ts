import assert from "node:assert/strict";
import { AdmissionController } from "@rhea/common/admission";
import { KeyspaceAction } from "@rhea/proto";
import { MemoryAccount } from "./http2/memory-account.js";
import { MemoryPressure, SUSPENSION_MS, type LiveMemory } from "./memory-pressure.js";
import { ERRORS } from "./status.js";
import { Rig } from "./testing/test-cluster.js";

const NOTHING: LiveMemory = { heapBytes: 0, pageBytes: 0, bufferBytes: 0 };

describe("a store that measures its memory", () => {
  for (const [what, live, names, userBytes = 4] of [
    ["nobody while there is room", { heapBytes: 690, pageBytes: 800, bufferBytes: 350 }, []],
    ["the heaviest for its heap", { heapBytes: 700 }, ["heaviest"]],
    ["the heaviest for half-empty pages", { heapBytes: 410, pageBytes: 820 }, ["heaviest"]],
    ["the heaviest for its buffers", { heapBytes: 100, bufferBytes: 1_000 }, ["heaviest"]],
    ["all but the light ones near the end", { heapBytes: 850 }, ["heaviest", "heavy"], 6],
    ["nobody if a native user is the heaviest", { heapBytes: 700 }, [], 6],
  ] as const) {
    it(`suspends ${what}`, async () => {
      const host = { ...(await Rig.start()).store(1).host, heapLimitBytes: 1_000 };
      const admission = new AdmissionController(host);
      const calls = new Map(
        Object.entries({ light: 3, heavy: 4, heaviest: 5, user: userBytes }).map(([name, bytes]) => {
          const tenant = admission.tenant(name === "user" ? "user" : "keyspace", name);
          tenant.budgets.requests.reserve(bytes);
          return [tenant, 0] as const;
        }),
      );
      const chosen = new MemoryPressure(host).relieve({ ...NOTHING, ...live }, () => calls);
      assert.deepEqual(
        chosen.map(({ name }) => name),
        names,
      );
    });
  }

  it("blames a keyspace for the unread answers of calls that have ended, and closes their connections", async () => {
    const [rig, load] = [await Rig.start(), new MemoryAccount("it", Infinity)];
    const session = rig.store(4).enter("b");
    const connection = { destroy: () => load.report(connection, 0) };
    session.onConnected?.(load);
    load.report(connection, 4 << 20);
    const neighbours = Array.from({ length: 50 }, () => rig.at(4).begin("Watch", { createRequest: { key: "k" } }));
    Object.assign(rig.store(4).host, { heapLimitBytes: 32 << 20 });
    for (let twice = 0; twice < 2; twice++) rig.store(4).onMeasured({ ...NOTHING, heapBytes: 24 << 20 });
    assert.equal(load.bytes, 0);
    assert.equal(rig.store(4).heapStats().actions["shed_calls"], 2);
    load.report(connection, 4 << 20);
    await rig.time.advance(500);
    assert.deepEqual([load.bytes, neighbours[0]?.status], [0, undefined]);
  });

  for (const [where, storeId, through] of [
    ["its own", 1, 1],
    ["those handed to it", 1, 4],
    ["those that it has handed on", 4, 4],
  ] as const) {
    it(`ends one keyspace's calls, ${where}, and takes them again later`, async () => {
      const rig = await Rig.start();
      await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, name: "b", id: 2 });
      Object.assign(rig.store(storeId).host, { heapLimitBytes: 32 << 20 });
      await rig.at(through).must("Put", { key: "k" });
      const heavy = Array.from({ length: 50 }, () => rig.at(through).begin("Watch", { createRequest: { key: "k" } }));
      const light = await rig.at(through, "b").watch({ key: "k" });
      await rig.time.advance(100);

      for (let twice = 0; twice < 2; twice++) rig.store(storeId).onMeasured({ ...NOTHING, heapBytes: 24 << 20 });
      await rig.time.advance(100);
      assert.ok(heavy.every(({ status }) => status?.message === ERRORS.shed.message));
      assert.deepEqual(
        rig.warnings.map((fields) => fields?.["keyspace"]),
        ["a"],
      );
      assert.match((await rig.at(through).ask("Put", { key: "k" })).error ?? "", /too many requests|short of memory/);
      await rig.at(through, "b").must("Put", { key: "k" });
      await rig.time.until("the neighbour's event", () => light.responses.length === 2);
      await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE });

      await rig.time.advance(SUSPENSION_MS);
      assert.equal((await rig.at(through).must("Put", { key: "k" })).header?.revision, 3);
    });
  }
});
