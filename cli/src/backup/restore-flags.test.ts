import assert from "node:assert/strict";
import { requestOf } from "./restore-flags.js";

describe("the flags of restore", () => {
  it("take a prefix as UTF-8, and mean the empty one only with --all or --strip-prefix", () => {
    assert.deepEqual(requestOf({ all: true, toPrefix: "é" }).scope, { kind: "prefix", from: "", to: "\xc3\xa9" });
    assert.deepEqual(requestOf({ prefix: "a", stripPrefix: true }).scope, { kind: "prefix", from: "a", to: "" });
  });

  it("take a binary key in base64, and replace it unless told otherwise", () => {
    const { scope, onConflict } = requestOf({ key: "AP8=", base64: true });
    assert.deepEqual([scope, onConflict], [{ kind: "key", key: "\0\xff" }, "replace"]);
    assert.equal(requestOf({ key: "a", ifAbsent: true }).onConflict, "if-absent");
  });

  for (const [flags, message] of [
    [{ toPrefix: "a" }, /--to-prefix needs --prefix/],
    [{ as: "a" }, /need --keyspace/],
    [{ keyspace: "a", ifAbsent: true }, /--if-absent needs --key, --prefix or --all/],
    [{ all: true, stripPrefix: true }, /--strip-prefix needs --prefix/],
    [{ prefix: "" }, /--prefix is empty: .*--all/],
    [{ prefix: "a", toPrefix: "" }, /--to-prefix is empty: .*--strip-prefix/],
    [{ key: "!", base64: true }, /--key is not base64/],
    [{ prefix: "a", base64: true }, /--base64 needs --key/],
    [{ keyspace: "A" }, /cannot name a keyspace/],
    [{ revisionMargin: "-1" }, /--revision-margin/],
    [{ sequenceMargin: "2e15" }, /--sequence-margin/],
  ] as const)
    it(`refuse ${JSON.stringify(flags)}`, () => {
      assert.throws(() => requestOf({ from: "b", ...flags }), { code: "INVALID_ARGUMENT", message });
    });
});
