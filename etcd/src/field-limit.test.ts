import assert from "node:assert/strict";
import { PutRequest } from "@rhea/proto/etcd";
import { Rig } from "./testing/test-cluster.js";

const fields = (count: number) => Buffer.alloc(2 * count, "7800", "hex");

function inside(path: readonly number[], bytes: Uint8Array): Uint8Array {
  const wrap = (key: Uint8Array, field: number) =>
    PutRequest.encode({ key })
      .finish()
      .with(0, 8 * field + 2);
  return path.reduceRight(wrap, bytes);
}

describe("a request of very many fields", function () {
  this.timeout(30_000);
  const group = Buffer.concat([Buffer.of(0x7b), fields(5_000), Buffer.of(0x7c)]);
  const nested = inside([3, 4, 2, 1], Buffer.concat([inside([1], Buffer.from("k")), fields(1_000)]));

  for (const [name, where, request] of [
    ["Put", "at its top", fields(5_000)],
    ["RoleDelete", "in an unknown group", group],
    ["UserAdd", "in its options", inside([3], fields(5_000))],
    ["RoleGrantPermission", "in its permission", inside([2], fields(5_000))],
    ["Watch", "as filters", inside([1, 5], Buffer.alloc(5_000))],
    ["Txn", "spread over nested ones", Buffer.concat(Array<Uint8Array>(70).fill(nested))],
  ] as const) {
    it(`is refused before the log: ${name}, ${where}`, async () => {
      const rig = await Rig.start();
      const { length } = rig.log.entries;
      const { error } = await rig.at(4).open(name).sendBytes(request).answer();
      assert.match(error ?? "", name === "Txn" ? /too many operations/ : /request is too large/);
      assert.equal(rig.log.entries.length, length);
    });
  }

  it("is not one whose value looks so, nor the largest transaction @slow", async () => {
    const caller = (await Rig.start()).at(1);
    await caller.must("Txn", { success: [{ requestPut: { key: "k", value: fields(99_000).toString("latin1") } }] });
    const bounds = { minModRevision: 1, maxModRevision: 1, minCreateRevision: 1, maxCreateRevision: 1 };
    const options = { sortOrder: 1, sortTarget: 1, serializable: true, keysOnly: true, countOnly: true };
    const requestRange = { key: "a", rangeEnd: "b", limit: 1, revision: 1, ...bounds, ...options };
    const requestTxn = { success: Array.from({ length: 63 }, () => ({ requestRange })) };
    await caller.must("Txn", { success: Array.from({ length: 64 }, () => ({ requestTxn })) });
  });
});
