import assert from "node:assert/strict";
import { CommandKind, FEATURE_LEVEL, ReadKind, type CommandInit } from "@rhea/proto";
import { compileProcedures } from "../../procedures/compile.js";
import { bytes, execute, get, openAtLevel, put, refused, settled } from "../../testing/test-engine.js";

const text = `export const name = "fill", version = 1;
  export function run(keys, args) {
    for (const key of keys) key.put(args, args === "brief" ? { ttlMs: 500 } : {});
    if (args === "throw") throw new Error("no");
    while (args === "loop");
  }`;
const open = () => openAtLevel(FEATURE_LEVEL, { procedures: compileProcedures([{ file: "f", text }]) });
const fill = (keys: readonly string[], args: string): CommandInit => ({
  kind: CommandKind.CMD_EXECUTE,
  procedure: { name: "fill", version: 1 },
  entries: keys.map((key) => ({ key: bytes(key) })),
  value: bytes(args),
});

describe("execute", () => {
  it("changes nothing when the procedure throws after its writes", async () => {
    const subject = await open();
    const { revision } = await execute(subject, fill(["a", "b"], "1"));
    await refused(execute(subject, fill(["a", "b"], "throw")), "PROCEDURE_FAILED");
    assert.deepEqual(
      [await get(subject, "a"), await get(subject, "b"), subject.internal.revision],
      ["1", "1", revision],
    );
  });

  it("writes values that expire", async () => {
    const subject = await open();
    await execute(subject, fill(["a"], "brief"));
    const { ttlMs } = await settled(subject.env, subject.region.read({ kind: ReadKind.READ_TTL, key: bytes("a") }));
    assert.equal(ttlMs, 500);
  });

  it("is refused before the log when it is malformed or unknown", async () => {
    const subject = await open();
    const { appliedIndex } = subject.region;
    const many = Array.from({ length: 257 }, (_, i) => `k${i}`);
    for (const [command, code] of [
      [fill([], ""), "INVALID_ARGUMENT"],
      [fill(["a"], "\xff"), "INVALID_ARGUMENT"],
      [fill(["a"], "x".repeat(65_537)), "INVALID_ARGUMENT"],
      [fill(many, ""), "BATCH_TOO_LARGE"],
      [{ ...fill(["a"], ""), procedure: undefined }, "INVALID_ARGUMENT"],
      [{ ...fill(["a"], ""), ttlMs: 5 }, "INVALID_ARGUMENT"],
      [{ ...fill(["a"], ""), kind: CommandKind.CMD_PUT_LIST }, "INVALID_ARGUMENT"],
      [{ ...fill(["a"], ""), procedure: { name: "fill", version: 2 } }, "PROCEDURE_NOT_FOUND"],
    ] as const)
      await refused(execute(subject, command), code);
    assert.equal(subject.region.appliedIndex, appliedIndex);
  });

  it("fails on keys whose values are too large together", async () => {
    const subject = await open();
    for (const key of "ab") await put(subject, key, "x".repeat(150_000));
    assert.match((await refused(execute(subject, fill(["a", "b"], "")), "PROCEDURE_FAILED")).message, /262144 bytes/);
    await execute(subject, fill(["a", "a"], ""));
  });

  it("is put off when its keys hold too much that has expired", async () => {
    const subject = await open();
    await put(subject, "a", "x".repeat(5_000));
    for (const key of "bcd")
      await execute(subject, { kind: CommandKind.CMD_PUT, key: bytes(key), value: Buffer.alloc(3 << 20), ttlMs: 10 });
    await subject.env.time.advance(20);
    await refused(execute(subject, fill(["a", "b", "c", "d"], "")), "PROPOSAL_DROPPED");
  });

  it("lets one entry run only so many steps, and leaves the rest for a retry", async () => {
    const { env, region } = await open();
    const calls = Array.from({ length: 10 }, () => region.execute(fill(["a"], "loop")));
    const outcomes = await settled(env, Promise.allSettled(calls));
    const codes = outcomes.map((one) => one.status === "rejected" && (one.reason as { code: string }).code);
    assert.deepEqual(codes.slice(5, 7), ["PROCEDURE_FAILED", "PROPOSAL_DROPPED"]);
  });
});
