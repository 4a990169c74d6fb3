import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { PRIORITY, type Proposal } from "../operations/index.js";
import * as samples from "../testing/samples.js";
import { makePlugins } from "./plugin.js";
import type { PluginCluster, PluginRegion } from "./plugin-view.js";
import { PluginRunner } from "./runner.js";
import { REQUEST_BUILDERS } from "./plugin-request.js";

const { NOW, addSampleRegion, addSampleStore, sampleCluster, sampleContext, sampleDescriptor, sampleTable } = samples;
const { transferLeader, movePeer, split } = REQUEST_BUILDERS;

const load = (...made: unknown[]) =>
  makePlugins(
    made.map((_, i) => `${i}`),
    async (file) => ({ plugin: () => made[Number(file)] }),
    silentLogger,
  );

/**
 * Region 1 is healthy on stores 1 to 3, in zones a to c, with a learner on 7. Region 2 has a peer down. Store 4 is in
 * zone c, 5 in zone a, and 6 is full.
 */
async function start(parts: object) {
  const cluster = sampleCluster(0, { learners: 1 });
  for (const [i, zone] of ["a", "b", "c", "c", "a", "d", "e"].entries())
    addSampleStore(cluster, i + 1, { labels: { zone }, stats: i === 5 ? { available: 1 } : {} });
  addSampleRegion(cluster, sampleDescriptor(1, [1, 2, 3], [7], { startKey: "", endKey: "m" }));
  addSampleRegion(cluster, sampleDescriptor(2, [1, 2, 3], [], { startKey: "m", endKey: "" }), { downPeerIds: [203] });
  const table = sampleTable(cluster);
  const runner = new PluginRunner(await load(parts), 9, silentLogger);
  const started: Proposal[] = [];
  const begin = (proposal: Proposal) => {
    started.push(proposal);
    const outcome = table.add(proposal, NOW);
    return outcome.kind === "added" ? outcome.operation : undefined;
  };
  const round = (nowMs = NOW): void => {
    const context = sampleContext(cluster, table, nowMs);
    for (const region of cluster.regions.scan("", "", 10)) {
      runner.handle(region, context);
      runner.check(region, context, begin);
    }
    runner.schedule(context, begin);
  };
  const failures = () => runner.failures().map(({ part, failure, count }) => `${part} ${failure} ${count}`);
  return { cluster, table, started, round, failures };
}

describe("plugins of PD", () => {
  const granted = {
    transferLeader: transferLeader(1, 2, "why"),
    "addLearner promote removePeer": movePeer(1, 3, 4, "why"),
    split: split(1, "g", "why"),
  };
  for (const [steps, wish] of Object.entries(granted))
    it(`get ${steps} at the lowest priority, whatever else they say`, async () => {
      const { started, round, failures } = await start({
        checkers: { c: () => ({ ...wish, priority: 3, steps: [] }) },
      });
      round();
      assert.deepEqual(
        started.map((one) => [one.kind, one.origin, one.priority, one.steps.map(({ kind }) => kind).join(" ")]),
        [["plugin-c", "checker", PRIORITY.balance, steps]],
      );
      assert.deepEqual(failures(), []);
    });

  const denied: [string, string, unknown][] = [
    ["a number", "invalid", 7],
    ["the removal of a peer", "invalid", { kind: "remove-peer", regionId: 1, storeId: 2, reason: "why" }],
    ["an id that is none", "invalid", transferLeader(1, NaN, "why")],
    ["a wish without a reason", "invalid", transferLeader(1, 2, "")],
    ["a key that is no bytes", "invalid", split(1, "g\u0100", "why")],
    ["a region that does not exist", "refused", transferLeader(3, 2, "why")],
    ["a key outside of the region", "refused", split(1, "z", "why")],
    ["a learner as leader", "refused", transferLeader(1, 7, "why")],
    ["a move to a full store", "refused", movePeer(1, 3, 6, "why")],
    ["a move into the zone of another voter", "refused", movePeer(1, 3, 5, "why")],
    ["a move onto a learner", "refused", movePeer(1, 3, 7, "why")],
    ["the move of a learner", "refused", movePeer(1, 7, 4, "why")],
    ["a change of a region with a peer down", "refused", transferLeader(2, 2, "why")],
  ];
  for (const [what, failure, wish] of denied)
    it(`are denied ${what}, and the next request counts`, async () => {
      const { started, round, failures } = await start({ schedulers: { s: () => [wish, split(1, "g", "next")] } });
      round();
      assert.deepEqual(failures(), [`s ${failure} 1`]);
      assert.deepEqual(
        started.map(({ reason }) => reason.slice(0, 4)),
        ["next"],
      );
    });

  it("are counted and skipped when they throw, wait or stray, and cut off when they never end", async () => {
    const fail = (): never => {
      throw Object.create(null);
    };
    const { started, round, failures } = await start({
      handlers: { h: fail },
      checkers: { late: async () => fail(), stray: () => split(2, "x", "why") },
      schedulers: {
        *endless() {
          for (;;) yield null;
        },
        *broken() {
          yield split(1, "g", "why");
          fail();
        },
      },
    });
    round();
    assert.deepEqual(failures(), [
      "h threw 2",
      "late threw 1",
      "stray invalid 1",
      "endless invalid 64",
      "broken threw 1",
    ]);
    assert.equal(started.length, 1);
  });

  it("cannot change PD's model through what they see", async () => {
    const spoil = (value: object): void => {
      for (const [key, part] of Object.entries(value)) {
        if (typeof part === "object" && part !== null) spoil(part as object);
        Reflect.set(value, key, 0);
      }
    };
    const h = (region: PluginRegion, all: PluginCluster) => spoil([region, all.stores(), [...all.regionsOn(1)], all]);
    const { cluster, round, failures } = await start({ handlers: { h } });
    const model = () => JSON.stringify([cluster.regions.scan("", "", 10), cluster.stores.all()]);
    const before = model();
    round();
    assert.deepEqual([model(), failures()], [before, []]);
  });

  it("leave a region alone for ten seconds", async () => {
    const { table, started, round } = await start({ schedulers: { s: () => [transferLeader(1, 2, "why")] } });
    round();
    table.cancel(table.of(1)?.operationId ?? 0, "test", NOW - 60_000);
    round(NOW + 9_999);
    assert.equal(started.length, 1);
    round(NOW + 10_000);
    assert.equal(started.length, 2);
  });

  it("do not load with wrong parts, and the error names the file", async () => {
    const run = () => undefined;
    const wrong: [unknown[], RegExp][] = [
      [[undefined], /plugin 0 .*returns no handlers/],
      [[{ checker: { a: run } }], /returns checker, expected/],
      [[{ checkers: [run] }], /checkers\.0 must be a function with a name/],
      [[{ checkers: { a: 1 } }], /checkers\.a must be a function/],
      [[{ checkers: { a: run } }, { handlers: { a: run } }], /plugin 1 .*the name a is taken/],
    ];
    for (const [made, message] of wrong) await assert.rejects(load(...made), { code: "INVALID_CONFIG", message });
  });
});
