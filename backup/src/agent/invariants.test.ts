import assert from "node:assert/strict";
import { InvariantError, encodeRowBlock, type RowChange } from "@rhea/common";
import { versionRowKey } from "@rhea/proto";
import { rejection } from "@rhea/testkit";
import type { Cut, CutRegion } from "../cut/cut.js";
import { memoryScratch } from "../restore/scratch.js";
import { SiteAgent } from "../standby/site-agent.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { archivedRows } from "../testing/model-cluster.js";
import { checkContinuity, checkedBlocks } from "./invariants.js";

const put = (key: string): RowChange => ({ kind: "put", key, value: Buffer.from("v"), expiresAtMs: Infinity });

/** Makes the region ["", "m") send these blocks. */
const sending =
  (blocks: readonly RowChange[][], extraCount = 0) =>
  (cut: Cut): Cut => ({
    ...cut,
    async *read(region, since) {
      if (region.start !== "") yield* cut.read(region, since);
      else for (const rows of blocks) yield { bytes: encodeRowBlock(rows), rowCount: rows.length + extraCount };
    },
  });
const withRanges =
  (...ranges: [string, string][]) =>
  (cut: Cut): Cut => ({
    ...cut,
    regions: ranges.map(([start, end]) => ({ ...cut.regions[0]!, start, end })),
    async *read() {},
  });

describe("the invariants of a backup", () => {
  it("take the versions of a key whose region ends right after it", async () => {
    async function* blocks() {
      yield { bytes: encodeRowBlock([put(versionRowKey("a", 0))]), rowCount: 1 };
    }
    const region = { regionId: 1, start: "a", end: "a\0" } as CutRegion;
    assert.equal((await Array.fromAsync(checkedBlocks(blocks(), region, { isFullCopy: true }))).length, 1);
  });

  const violations: [string, "base" | "increment", (cut: Cut) => Cut, RegExp][] = [
    ["rows out of order", "base", sending([[put("db"), put("da")]]), /row "da" after "db" in a full copy for region 0/],
    ["a row in two blocks", "base", sending([[put("da")], [put("da")]]), /row "da" after "da"/],
    ["a delete in a full copy", "base", sending([[{ kind: "delete", key: "da" }]]), /a delete of row "da"/],
    ["a row of the next region", "increment", sending([[put("dm")]]), /row "dm" outside \["", "m"\)/],
    [
      "a deletion beyond the region",
      "increment",
      sending([[{ kind: "deleteRange", start: "da", end: "e" }]]),
      /a deleteRange of row "da" outside/,
    ],
    ["a block that lacks a row", "increment", sending([[put("da")]], 1), /a block of 1 rows as one of 2/],
    ["no first range", "base", withRanges(["m", ""]), /\["m", end\) follows key ""/],
    ["a hole between ranges", "increment", withRanges(["", "f"], ["m", ""]), /\["m", end\) follows key "f"/],
    ["overlapping ranges", "base", withRanges(["", ""], ["m", ""]), /follows the last range/],
    ["no last range", "increment", withRanges(["", "m"]), /no range covers the keys from "m" on/],
  ];
  for (const [what, kind, plant, message] of violations)
    it(`stores no ${kind} with ${what}`, async () => {
      const { cluster, newWriter, point, names } = archiveFixture();
      const resume = kind === "base" ? undefined : await newWriter().round();
      const before = await names();
      cluster.write("a", "2");
      const error = await rejection(point(newWriter({ resume, cuts: { take: () => cluster.take().then(plant) } })));
      assert.ok(error instanceof InvariantError);
      assert.match(error.message, message);
      assert.deepEqual(await names(), before);
      assert.equal(cluster.openCuts, 0);
    });

  it("refuses changes that skip revisions or go back", async () => {
    const { cluster, newWriter } = archiveFixture();
    const { ranges } = await newWriter().round();
    const [left, right] = (await cluster.take()).regions;
    const check = (sinceRevision: number, revision: number) => {
      const region = { ...left!, revision };
      const updates = [{ ...region, isFullCopy: false, blocks: [] }];
      const plans = [
        { kind: "changes", region, sinceRevision },
        { kind: "unchanged", region: right! },
      ] as const;
      checkContinuity({ updates, gaps: [] }, plans, ranges);
    };
    check(2, 5);
    assert.throws(() => check(3, 5), /region 0 goes from revision 3 to 5, and the archive has 2/);
    assert.throws(() => check(2, 1), /from revision 2 to 1/);
  });

  it("ends the agent, and keeps the earlier points", async () => {
    const { time, cluster, repository, options } = archiveFixture();
    let plant = (cut: Cut) => cut;
    const cuts = { take: () => cluster.take().then(plant) };
    const { signal } = new AbortController();
    const agent = new SiteAgent({
      ...options,
      cuts,
      scratch: memoryScratch(),
      signal,
      intervalMs: 5_000,
      schedule: () => Infinity,
      connect: () => Promise.reject(new Error("PD is down")),
    });
    const ended = rejection(agent.run());
    await time.advance(60_000);
    cluster.write("a", "2");
    plant = sending([[put("dz")]]);
    assert.ok((await time.finish(ended)) instanceof InvariantError);
    assert.deepEqual(await archivedRows(repository), { a: "1", z: "1" });
  });
});
