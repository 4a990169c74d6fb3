import assert from "node:assert/strict";
import { checkKeyHistory, type PastRead, type RecordedWrite, type Version } from "./check.js";

const put = (value: string, timeMs?: number): Version => ({ change: "put", value, timeMs });
const write = (invokedAt: number, values: Record<string, string | undefined>): RecordedWrite => ({
  values: new Map(Object.entries(values)),
  hasTtl: false,
  invokedAt,
  completedAt: invokedAt + 1,
});
const WRITES = [
  write(0, { a: "1" }),
  { ...write(2, { b: "2", c: "3" }), read: { key: "a", value: "1" } },
  write(4, { a: "4" }),
  write(6, { b: undefined }),
];
const DELETED: Version = { change: "delete", value: undefined, timeMs: 40 };
const SOUND = { a: [put("1", 10), put("4", 30)], b: [put("2", 20), DELETED], c: [put("3", 20)] };
const readAt = (atMs: number, values: Record<string, string>): PastRead => ({
  atMs,
  values: new Map(Object.entries(values)),
});
const check = (changed: Record<string, Version[]>, ...reads: PastRead[]) =>
  checkKeyHistory(WRITES, reads, new Map(Object.entries({ ...SOUND, ...changed }))).join("\n");

describe("the check of the history of keys", () => {
  it("accepts a sound history, and either value around a version without a time", () => {
    assert.equal(check({}, readAt(19, { a: "1" }), readAt(40, { a: "4", c: "3" })), "");
    const unrecorded = { a: [put("1", 10), put("4")] };
    assert.equal(check(unrecorded, readAt(15, { a: "1" }), readAt(16, { a: "4" })), "");
  });

  const cases: [string, Record<string, Version[]>, RegExp][] = [
    ["a lost version", { a: [put("1", 10)] }, /the put of 4 has 0 versions/],
    ["a doubled version", { c: [put("3", 20), put("3", 20)] }, /has 2 versions/],
    ["a lost deletion", { b: [put("2", 20)] }, /the deletion of 2 has no version/],
    ["an invented deletion", { c: [put("3", 20), DELETED] }, /nobody deleted/],
    ["an invented expiry", { c: [put("3", 20), { ...DELETED, change: "expire" }] }, /nobody gave/],
    ["swapped versions", { a: [put("4", 10), put("1", 10)] }, /before an earlier put/],
    ["times that fall", { a: [put("1", 10), put("4", 9)] }, /times fall/],
    ["a torn transaction", { c: [put("3", 21)] }, /has the times 20,21/],
    ["a transaction that is dated after its read was replaced", { a: [put("1", 10), put("4", 19)] }, /did not have/],
  ];
  for (const [name, changed, anomaly] of cases) it(`finds ${name}`, () => assert.match(check(changed), anomaly));

  it("finds a read that a later version contradicts", () => {
    assert.match(check({}, readAt(20, { a: "1", b: "2" })), /c was read as undefined as of 20/);
  });
});
