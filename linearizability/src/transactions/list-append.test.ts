import assert from "node:assert/strict";
import * as fc from "fast-check";
import { createHistory } from "../record.js";
import { checkListAppend, type ListResult, type Lists, type ListTransaction } from "./list-append.js";

interface Call extends Partial<ListTransaction> {
  readonly result?: ListResult | "open" | "failed";
}

/** The calls of one round are concurrent, and each round ends before the next begins. */
function check(rounds: readonly (readonly Call[])[]): string | undefined {
  const history = createHistory<ListTransaction, ListResult>({ monotonicMs: () => 0, wallMs: () => 0 });
  for (const round of rounds) {
    const ids = round.map(({ appends = {}, checks = {} }) => history.invoke("c", { appends, checks }));
    for (const [i, { result = {} }] of round.entries()) {
      if (result === "failed") history.fail(ids[i]!);
      else if (result !== "open") history.complete(ids[i]!, result);
    }
  }
  return checkListAppend(history.operations());
}

const read = (result: Lists): Call => ({ result });
const write = (appends: Record<string, number>, result: Call["result"] = {}): Call => ({ appends, result });

const ANOMALIES: Record<string, readonly [RegExp, ...Call[][]]> = {
  "a write cycle (G0)": [
    /write-write.*write-write/s,
    [write({ x: 1, y: 1 }), write({ x: 2, y: 2 }), read({ x: [1, 2], y: [2, 1] })],
  ],
  "an aborted read (G1a)": [/aborted read/, [write({ x: 1 }, "failed"), read({ x: [1] })]],
  "a write whose check failed": [/aborted read/, [write({ x: 1 }, "checkFailed"), read({ x: [1] })]],
  "circular information flow (G1c)": [
    /write-read.*write-read/s,
    [write({ x: 1 }, { y: [2] }), write({ y: 2 }, { x: [1] })],
  ],
  "read skew (G-single)": [/read-write on y/, [write({ x: 1, y: 1 }), read({ x: [1], y: [] })]],
  "write skew (G2)": [
    /read-write.*read-write/s,
    [write({ x: 1 }, { y: [] }), { appends: { y: 2 }, checks: { x: [] } }],
  ],
  "a long fork": [/cycle/, [write({ x: 1 }), write({ y: 2 }), read({ x: [1], y: [] }), read({ x: [], y: [2] })]],
  "a lost update": [/cycle/, [write({ x: 1 }, { x: [] }), write({ x: 2 }, { x: [] })]],
  "a stale read": [/real time/, [write({ x: 1 })], [read({ x: [] })]],
  "a read from the future": [/real time/, [read({ x: [1] })], [write({ x: 1 })]],
  "half of a transaction without a response": [
    /cycle/,
    [write({ x: 1, y: 1 }, "open"), read({ x: [1] })],
    [read({ y: [] })],
  ],
  "a read of the transaction's own append": [/cycle/, [write({ x: 1 }, { x: [1] })]],
  "a write applied twice": [/duplicate/, [write({ x: 1 }), read({ x: [1, 1] })]],
  "an element without a writer": [/never written/, [read({ x: [1] })]],
  "divergent reads": [/incompatible/, [write({ x: 1 }), write({ x: 2 }), read({ x: [1] }), read({ x: [2] })]],
  "a check that fails without a conflict": [
    /no checked key/,
    [{ checks: { x: [] }, result: "checkFailed" }],
    [write({ x: 1 })],
  ],
};

/** The reference: tries every order of each round. */
function hasSerialOrder([round, ...later]: readonly (readonly Call[])[], state: Lists): boolean {
  if (round === undefined) return true;
  if (round.length === 0) return hasSerialOrder(later, state);
  return round.some((call) => {
    if (Object.entries(call.result as Lists).some(([key, list]) => list.join() !== state[key]!.join())) return false;
    const next = { ...state };
    for (const [key, element] of Object.entries(call.appends ?? {})) next[key] = [...state[key]!, element];
    return hasSerialOrder([round.filter((other) => other !== call), ...later], next);
  });
}

describe("the list-append checker", () => {
  for (const [name, [expected, ...rounds]] of Object.entries(ANOMALIES))
    it(`rejects ${name}`, () => assert.match(check(rounds) ?? "accepted", expected));

  it("lets a call without a response take effect late or never", () => {
    const calls = [write({ x: 1 }, "open"), write({ x: 2 }, "open")];
    assert.equal(check([calls, [read({ x: [] })], [read({ x: [2] })]]), undefined);
  });

  it("accepts a check that fails beside a concurrent write", () => {
    assert.equal(check([[{ checks: { x: [] }, result: "checkFailed" }, write({ x: 1 })]]), undefined);
  });

  it("handles a history that is longer than the call stack @slow", () => {
    assert.equal(check(Array.from({ length: 20_000 }, () => [read({ x: [] })])), undefined);
  });

  it("agrees with an exhaustive search on histories with some stale reads @slow", async () => {
    const keys = fc.subarray(["x", "y"]);
    const call = fc.record({ reads: keys, writes: keys, lag: fc.constantFrom(0, 0, 0, 1) });
    const plans = fc.array(fc.array(call, { maxLength: 4 }), { maxLength: 3 });
    const outcomes = new Set<boolean>();
    const property = fc.property(plans, (plan) => {
      const state: Record<string, number[]> = { x: [], y: [] };
      let element = 0;
      const rounds = plan.map((round) =>
        round.map(({ reads, writes, lag }) => {
          const seen = Object.fromEntries(reads.map((key) => [key, state[key]!.slice(0, state[key]!.length - lag)]));
          element++;
          for (const key of writes) state[key]!.push(element);
          return write(Object.fromEntries(writes.map((key) => [key, element])), seen);
        }),
      );
      rounds.push([read(state)]);
      const isValid = hasSerialOrder(rounds, { x: [], y: [] });
      outcomes.add(isValid);
      assert.equal(check(rounds) === undefined, isValid);
    });
    await fc.assert(property, { numRuns: 1_000 });
    assert.equal(outcomes.size, 2);
  });
});
