import assert from "node:assert/strict";
import type { Admin } from "@rhea/client";
import { ERROR_CODES } from "@rhea/common";
import { KeyspaceInfo, Operation, StoreInfo, StoreState, toBytes } from "@rhea/proto";
import { rheactl } from "../testing/command-run.js";

const TIMED_OUT = ERROR_CODES.DEADLINE_EXCEEDED.exit;

/** Runs a command on a clock that moves only while the command sleeps. */
function run(line: string, admin: object) {
  let nowMs = 0;
  return rheactl(line, {
    now: () => nowMs,
    sleep: async (ms) => void (nowMs += ms),
    connectAdmin: async () => ({ close: () => undefined, ...admin }) as Admin,
  });
}

const operation = (state: string) => Operation.decode(toBytes(Operation, { operationId: 7, state }));

describe("a command whose work PD carries out", () => {
  const endingIn = (state: string) => ({
    addOperation: async () => ({ operation: operation("running") }),
    operations: async () => [operation(state)],
  });

  for (const line of ["split 1", "merge 1", "transfer-leader 1 2", "add-peer 1 2", "remove-peer 1 2"])
    it(`fails unless it has finished, or was told not to wait (${line})`, async () => {
      assert.equal((await run(line, endingIn("succeeded"))).code, 0);
      const { code, out, err } = await run(line, endingIn("running"));
      assert.equal(code, TIMED_OUT);
      assert.match(out + err, /running[^]*operation 7 is still running/);
      assert.equal((await run(`${line} --no-wait`, endingIn("running"))).code, 0);
    });

  it("fails to cancel an operation that has succeeded", async () => {
    const cancel = (state: string) => run("cancel-operation 7", { cancelOperation: async () => operation(state) });
    assert.equal((await cancel("cancelled")).code, 0);
    assert.match((await cancel("succeeded")).err, /OPERATION_REFUSED.*not cancelled/);
  });

  it("drains a store until it is empty, unless told not to wait", async () => {
    for (const [flag, left] of [
      ["", 0],
      [" --wait", 0],
      [" --no-wait", 499],
    ] as const) {
      let regionCount = 500;
      const store = { storeId: 2, state: StoreState.STORE_DRAINING };
      const next = () => StoreInfo.decode(toBytes(StoreInfo, { store, regionCount: --regionCount }));
      const { code } = await run(`drain 2${flag}`, { drainStore: async () => next(), stores: async () => [next()] });
      assert.deepEqual([code, regionCount], [0, left]);
    }
  });
});

describe("keyspace delete", () => {
  it("waits for as long as rows are deleted, and fails if that stops", async () => {
    for (const [step, expected] of [
      [1, 0],
      [0, TIMED_OUT],
    ] as const) {
      let bytes = 1_000;
      const describe = async () =>
        (bytes -= step) > 0 ? KeyspaceInfo.decode(toBytes(KeyspaceInfo, { name: "a", id: 1, bytes })) : undefined;
      const { code } = await run("keyspace delete a --yes", { keyspaces: { describe, delete: async () => undefined } });
      assert.deepEqual([code, bytes], [expected, step === 0 ? 1_000 : 0]);
    }
  });
});
