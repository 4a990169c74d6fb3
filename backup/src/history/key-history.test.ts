import assert from "node:assert/strict";
import * as fc from "fast-check";
import { encodeRowBlock, type RowChange } from "@rhea/common";
import { TxnIntent, toBytes } from "@rhea/proto";
import { listPoints } from "../repository/list.js";
import { resolvePoint } from "../repository/resolve.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { archivedRows } from "../testing/model-cluster.js";
import { keyHistory, lastPointWithKey } from "./key-history.js";

function start() {
  const fixture = archiveFixture();
  const problems: string[] = [];
  const onDamage = (problem: string) => void problems.push(problem);
  const dependencies = { repository: fixture.repository, startPhase: () => () => undefined, onDamage };
  const history = () => keyHistory(dependencies, { clusterId: fixture.cluster.clusterId }, { key: "k" });
  const values = async () => (await history()).map(({ state }) => state.value?.head.toString());
  /** Archives a new chain with a point for each value, and returns their ids. */
  const archive = async (...written: (string | undefined)[]) => {
    const writer = fixture.newWriter();
    for (const value of written) {
      fixture.cluster.write("k", value);
      await fixture.point(writer);
    }
    return (await listPoints(fixture.store)).slice(-written.length).map(({ id }) => id);
  };
  return { ...fixture, dependencies, problems, history, values, archive };
}

describe("a key's history", () => {
  it("agrees with every point, through splits, merges and overlapping chains @slow", async function () {
    this.timeout(30_000);
    const step = fc.constantFrom("1", "2", "delete", "split", "merge", "once", "newChain");
    const property = fc.property(fc.array(step, { minLength: 8 }), async (steps) => {
      const { cluster, repository, store, time, newWriter, point, once, history } = start();
      let writer = newWriter();
      for (const each of steps) {
        if (each === "split") cluster.split("k");
        else if (each === "merge") cluster.merge("a");
        else if (each === "once") await time.advance(1_000).then(once);
        else if (each === "newChain") writer = newWriter();
        else cluster.write("k", each === "delete" ? undefined : each);
        await point(writer);
      }
      const expected: [string, string | undefined][] = [];
      for (const { id } of await listPoints(store)) {
        const value = (await archivedRows(repository, { id }))["k"];
        if (expected.at(-1)?.[1] === value) expected.pop();
        expected.push([id, value]);
      }
      assert.deepEqual(
        (await history()).map(({ lastId, state }) => [lastId, state.value?.head.toString()]),
        expected,
      );
    });
    await fc.assert(property, { numRuns: 10 });
  });

  it("names the last point that has a missing key, in an earlier chain or a later point", async () => {
    const { archive, dependencies, repository } = start();
    const [before, , last] = await archive(undefined, "1", "1", undefined);
    const [after] = await archive(undefined);
    const adviceAt = async (id: string | undefined, key = "k") =>
      lastPointWithKey(dependencies, await resolvePoint(repository, { id }), { key });
    assert.match(await adviceAt(after), new RegExp(`^it last existed at .*--id ${last!}`));
    assert.match(await adviceAt(before), new RegExp(`^only later points .*--id ${last!}`));
    assert.equal(await adviceAt(after, "typo"), "no other point has it either");
  });

  it("reports a damaged or missing manifest, and keeps the points that do not need it", async () => {
    for (const isMissing of [false, true]) {
      const { archive, names, store, values, problems } = start();
      await archive("1", "2", "3", "4");
      const name = (await names("manifests/"))[2]!;
      await (isMissing ? store.delete(name) : store.put(name, Buffer.from("damaged")));
      await archive("5");
      assert.deepEqual(await values(), ["1", "2", "5"]);
      assert.ok(problems.join().includes(name));
    }
  });

  it("follows a cluster into the one that it was restored from, but not into an unrelated one", async () => {
    const { archive, cluster, values } = start();
    const [id = ""] = await archive("original");
    cluster.clusterId = 8;
    await archive("unrelated");
    Object.assign(cluster, { clusterId: 9, restoredFrom: id });
    await archive("restored");
    assert.deepEqual(await values(), ["original", "restored"]);
  });

  it("sees expiry and range deletes, and skips a point at which a transaction writes the key", async () => {
    const { cluster, newWriter, point, values } = start();
    const put = (key: string, value: string | Uint8Array, expiresAtMs = Infinity): RowChange => ({
      kind: "put",
      key,
      value: Buffer.from(value),
      expiresAtMs,
    });
    const points: RowChange[][] = [
      [put("dk", "expiring", 1)],
      [put("db", "another key")],
      [put("dk", "undecided"), put("tk", toBytes(TxnIntent, { id: "writer" }))],
      [put("dk", "committed"), { kind: "delete", key: "tk" }],
      [put("dk", "being read"), put("tk", toBytes(TxnIntent, { shares: [{ id: "reader" }] }))],
      [{ kind: "deleteRange", start: "da", end: "dl" }],
    ];
    let at = 0;
    const take = async () => {
      const [cut, rows = []] = [await cluster.take(), points[at]];
      async function* read({ start }: { start: string }) {
        if (start === "") yield { bytes: encodeRowBlock(rows), rowCount: rows.length };
      }
      return { ...cut, read, regions: cut.regions.map((region) => ({ ...region, regionTimeMs: at })) };
    };
    for (const writer = newWriter({ cuts: { take } }); at < points.length; at++) {
      cluster.write("k", "");
      await point(writer);
    }
    assert.deepEqual(await values(), ["expiring", undefined, "committed", "being read", undefined]);
  });
});
