import assert from "node:assert/strict";
import * as fc from "fast-check";
import { encodeRowBlock, type RowChange } from "@rhea/common";
import { TxnIntent, TxnOp, TxnRecord, toBytes, type TxnIntentInit } from "@rhea/proto";
import { memoryObjectStore } from "../objects/memory-store.js";
import { objectCodec } from "../objects/object-codec.js";
import { objectRef } from "../repository/read-blocks.js";
import type { BlockRef, PointRange } from "../repository/restore-point.js";
import { materializePoint, type MaterializedRow } from "./materialize.js";
import { prefixRange } from "./request.js";
import { memoryScratch, type Scratch } from "./scratch.js";

type Put = Extract<RowChange, { kind: "put" }>;
const byKey = (a: { key: string }, b: { key: string }) => (a.key < b.key ? -1 : 1);

const userKey = fc.string({ unit: fc.constantFrom("\0", "a", "b", "\xff"), minLength: 1, maxLength: 3 });
const key = fc.tuple(fc.constantFrom("d", "s"), userKey).map((parts) => parts.join(""));
const put: fc.Arbitrary<Put> = fc.record({
  kind: fc.constant("put" as const),
  key,
  value: fc.string().map((text) => Buffer.from(text)),
  expiresAtMs: fc.constantFrom(Infinity, 10, 15, 30),
});
const change = fc.oneof(
  { weight: 8, arbitrary: put },
  { weight: 2, arbitrary: key.map((each): RowChange => ({ kind: "delete", key: each })) },
  { weight: 1, arbitrary: fc.tuple(key, key).map(([start, end]): RowChange => ({ kind: "deleteRange", start, end })) },
);
const increments = fc.array(fc.array(change, { maxLength: 10 }), { maxLength: 5 });

/** A region that was copied and changed, split at "b", and then changed on each side. */
const history = fc.record({
  copy: fc.uniqueArray(put, { selector: (row) => row.key, maxLength: 40, size: "max" }).map((rows) => rows.sort(byKey)),
  shared: increments,
  left: increments,
  right: increments,
});
type History = typeof history extends fc.Arbitrary<infer T> ? T : never;

async function archive({ copy, shared, left, right }: History) {
  const repository = { store: memoryObjectStore(), codec: objectCodec() };
  const all: BlockRef[] = [];
  const write = async (blocks: RowChange[][]): Promise<BlockRef[]> => {
    const first = all.length;
    for (const rows of blocks) {
      const [name, bytes] = [`data/${all.length}`, encodeRowBlock(rows)];
      await repository.store.put(name, await repository.codec.encode(name, bytes));
      all.push({ object: objectRef(name, bytes), offset: 0, bytes: bytes.length, rowCount: rows.length });
    }
    return all.slice(first);
  };
  const common = await write([copy.slice(0, 7), copy.slice(7), ...shared]);
  const state = { revision: 1, sequenceFloor: 0, copyBlockCount: 2 };
  const ranges: PointRange[] = [
    { ...state, start: "", end: "b", regionTimeMs: 10, blocks: [...common, ...(await write(left))] },
    { ...state, start: "b", end: "", regionTimeMs: 20, blocks: [...common, ...(await write(right))] },
  ];
  const summary = { id: "p", clusterId: 1, timeMs: 0, gaps: [], warnings: [], highestRevision: 1, metadata: undefined };
  return { repository, point: { ...summary, ranges, objects: all.map(({ object }) => object) } };
}

function replay(changes: readonly RowChange[], prefix: string, timeMs: number): MaterializedRow[] {
  let rows: Put[] = [];
  for (const each of changes) {
    rows = rows.filter((row) =>
      each.kind === "deleteRange" ? row.key < each.start || row.key >= each.end : row.key !== each.key,
    );
    if (each.kind === "put") rows.push(each);
  }
  return rows
    .filter((row) => row.key.startsWith(prefix) && row.expiresAtMs > timeMs)
    .map((row) => ({
      key: row.key.slice(1),
      value: row.value,
      ttlMs: row.expiresAtMs === Infinity ? undefined : row.expiresAtMs - timeMs,
    }))
    .sort(byKey);
}

describe("materializePoint", () => {
  it("equals a replay of each range's blocks, for any prefix and memory limit @slow", async () => {
    const [prefixes, limits] = [fc.constantFrom("", "", "a", "a\xff", "\xff"), fc.constantFrom(1, 1_000, 1e6)];
    const property = fc.property(history, prefixes, limits, async (given, prefix, memtableBytes) => {
      const { repository, point } = await archive(given);
      const folded = await materializePoint(repository, point, { range: prefixRange(prefix), memtableBytes });
      const before = [...given.copy, ...given.shared.flat()];
      for (const namespace of ["d", "s"]) {
        const found: MaterializedRow[] = [];
        for await (const batch of folded.rows(namespace)) found.push(...batch);
        assert.deepEqual(found, [
          ...replay([...before, ...given.left.flat()], namespace + prefix, 10).filter((row) => row.key < "b"),
          ...replay([...before, ...given.right.flat()], namespace + prefix, 20).filter((row) => row.key >= "b"),
        ]);
      }
    });
    await fc.assert(property);
  });

  it("keeps few scratch files open, and closes them when an object is missing", async () => {
    const deletes = Array.from({ length: 300 }, (_, i): RowChange => ({ kind: "delete", key: `d${i}` }));
    const { repository, point } = await archive({ copy: [], shared: [deletes, [], []], left: [], right: [] });
    await repository.store.delete("data/4");
    const open = new Set<object>();
    let peak = 0;
    const scratch: Scratch = {
      async createFile() {
        const file = await memoryScratch().createFile();
        peak = Math.max(peak, open.add(file).size);
        return { ...file, close: async () => void open.delete(file) };
      },
    };
    await assert.rejects(materializePoint(repository, point, { scratch, memtableBytes: 1 }), {
      message: /data\/4 is missing/,
    });
    assert.deepEqual([peak, open.size], [32, 0]);
  });
});

describe("folding a point with transactions in flight", () => {
  const row = (at: string, value: Uint8Array): Put => ({
    kind: "put",
    key: at,
    value: Buffer.from(value),
    expiresAtMs: Infinity,
  });
  const write = { ops: TxnOp.TXN_PUT, value: Buffer.from("new"), ttlMs: 7 };
  const intent = (at: string, fields: TxnIntentInit = {}) =>
    row(`t${at}`, toBytes(TxnIntent, { id: "t", primaryKey: Buffer.from("z"), token: 1, write, ...fields }));
  const shares = [{ id: "reader", primaryKey: Buffer.from("z") }];
  const intents = [
    intent("a-aborted", { id: "other" }),
    intent("a-computed", { write: null }),
    intent("a-deleted", { write: { ops: TxnOp.TXN_DELETE } }),
    intent("a-late", { token: 2 }),
    intent("a-put", { shares }),
    intent("a-read", { write: null }),
  ];
  const keys = intents.map((each) => each.key.slice(1));
  const entries = keys.map((each) => ({ key: Buffer.from(each), ...(each === "a-computed" && write) }));
  const record = row("xz", toBytes(TxnRecord, { id: "t", entries, tokens: keys.map(() => 1) }));
  const copy = keys.map((each) => row(`d${each}`, Buffer.from("old")));
  const inFlight = () => archive({ copy, shared: [], left: [intents], right: [[record]] });

  for (const prefix of ["", "a"])
    it(`applies exactly the committed intents under the prefix "${prefix}"`, async () => {
      const { repository, point } = await inFlight();
      const found: string[] = [];
      for await (const batch of (await materializePoint(repository, point, { range: prefixRange(prefix) })).rows("d"))
        found.push(...batch.map((each) => `${each.key} ${each.value.toString()} ${each.ttlMs ?? "-"}`));
      assert.deepEqual(found, ["a-aborted old -", "a-computed new 7", "a-late old -", "a-put new 7", "a-read old -"]);
    });

  it("does not need the outcome of a shared intent", async () => {
    const right = [[row("dc", Buffer.from("old")), row("tc", toBytes(TxnIntent, { shares }))]];
    const { repository, point } = await archive({ copy, shared: [], left: [intents], right });
    const partial = { ...point, ranges: point.ranges.slice(1), gaps: [{ start: "", end: "b", reason: "no leader" }] };
    const found: string[] = [];
    for await (const batch of (await materializePoint(repository, partial, { range: prefixRange("c") })).rows("d"))
      found.push(...batch.map((each) => `${each.key} ${each.value.toString()}`));
    assert.deepEqual(found, ["c old"]);
  });

  it("refuses a point that lacks the primary key's region", async () => {
    const { repository, point } = await inFlight();
    const partial = {
      ...point,
      ranges: point.ranges.slice(0, 1),
      gaps: [{ start: "b", end: "", reason: "no leader" }],
    };
    await assert.rejects(materializePoint(repository, partial, { range: prefixRange("a") }), {
      message: /complete point/,
    });
  });
});

describe("a materialized point's second read", () => {
  it("notices an object that was damaged after the check", async () => {
    const copy: Put[] = [{ kind: "put", key: "da", value: Buffer.from("intact"), expiresAtMs: Infinity }];
    const { repository, point } = await archive({ copy, shared: [], left: [], right: [] });
    const materialized = await materializePoint(repository, point);
    const stored = Buffer.from((await repository.store.get("data/0")) ?? []);
    stored.write("broken", stored.indexOf("intact"));
    await repository.store.put("data/0", stored);
    await assert.rejects(materialized.rows("d")[Symbol.asyncIterator]().next(), { code: "CORRUPTION" });
  });
});
