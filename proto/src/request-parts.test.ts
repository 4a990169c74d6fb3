import assert from "node:assert/strict";
import { Command, KvRequests, LIMITS, TooManyFields, decodeCommand, requestParts } from "./index.js";

const key = Buffer.from("k");
const many = <T>(count: number, one: T): T[] => new Array<T>(count).fill(one);

describe("a client's message, read bit by bit", () => {
  it("says what it says when decoded at once", () => {
    const operations = [
      ...many(900, { id: 2 ** 40, command: key }),
      { id: 3, read: { keys: many(LIMITS.readKeys, Buffer.from("long key")) } },
    ];
    const regions = [
      { regionId: 2 ** 33, confVer: 2, version: 3, timeoutMs: 9, operations },
      { regionId: 5, operations },
    ];
    const bytes = KvRequests.encode({ hello: { clusterId: 7 }, regions }).finish();
    const whole = KvRequests.decode(bytes);
    assert.deepEqual(
      [...requestParts(bytes)].filter(({ kind }) => kind !== "nothing"),
      [
        { kind: "hello", hello: whole.hello },
        ...whole.regions.flatMap(({ regionId, confVer, version, timeoutMs, operations: all }) =>
          all.map((operation) => ({ kind: "operation", region: { regionId, confVer, version, timeoutMs }, operation })),
        ),
      ],
    );
  });

  it("names a read with too many keys, and goes on behind it", () => {
    const operations = [{ id: 4, read: { keys: many(50_000, key) } }, { id: 5 }];
    const [first, second] = requestParts(KvRequests.encode({ regions: [{ operations }] }).finish());
    assert.deepEqual([first, second?.kind], [{ kind: "too long", id: 4 }, "operation"]);
  });

  it("has no command with more fields than the longest list, known or not @slow", () => {
    const longest = Command.encode({ entries: many(LIMITS.writtenKeys, { key, value: key, expect: key }) }).finish();
    assert.equal(decodeCommand(longest).entries.length, LIMITS.writtenKeys);
    const numbers = Command.encode({ split: { childPeerIds: many(100_000, 1) } }).finish();
    for (const bytes of [Buffer.concat([longest, longest]), numbers, Buffer.alloc(300_000, "f80100", "hex")])
      assert.throws(() => decodeCommand(bytes), TooManyFields);
  });
});
