import assert from "node:assert/strict";
import * as fc from "fast-check";
import { checkLinearizable } from "./linearizable.js";
import { type Grant, type LockOp, type LockResult, lockModel } from "./models/lock.js";
import { type RegisterOp, type RegisterResult, registerModel } from "./models/register.js";
import type { Operation } from "./record.js";

type RegisterOperation = Operation<RegisterOp, RegisterResult>;

const valueArb = fc.constantFrom("1", "2", "3");
const heldArb = fc.option(fc.constantFrom("1", "2", "3", "1,2", "2,1"), { nil: null });

const opArb = (keys: readonly string[]): fc.Arbitrary<RegisterOp> => {
  const key = fc.constantFrom(...keys);
  const ttlMs = fc.constantFrom(undefined, 5, Infinity);
  return fc.oneof(
    fc.record({ kind: fc.constantFrom("get", "contains", "ttl"), key }),
    fc.record({ kind: fc.constant("put" as const), key, value: valueArb, ttlMs }),
    fc.record({ kind: fc.constant("put" as const), key, value: valueArb, keepTtl: fc.constant(true) }),
    fc.record({ kind: fc.constant("merge" as const), key, value: valueArb, ttlMs }),
    fc.record({ kind: fc.constant("delete" as const), key }),
    fc.record({ kind: fc.constant("getAndPut" as const), key, value: valueArb, ttlMs }),
    fc.record({ kind: fc.constant("putIfAbsent" as const), key, value: valueArb, ttlMs }),
    fc.record({ kind: fc.constant("cas" as const), key, expected: heldArb, value: heldArb, ttlMs }),
    fc.record({ kind: fc.constant("expire" as const), key, value: valueArb }),
  );
};

/** Answers each operation as one copy of the data would that runs them in the order given. */
function answersOf(ops: readonly RegisterOp[]): RegisterResult[] {
  const held = new Map<string, string>();
  /** For each key with a TTL, the value that came with it. */
  const ttls = new Map<string, string>();
  return ops.map((op) => {
    const before = held.get(op.key) ?? null;
    const set = (value: string | null): void => {
      if (value === null) held.delete(op.key);
      else held.set(op.key, value);
      const ttlMs = "ttlMs" in op ? op.ttlMs : undefined;
      if (value === null || ttlMs === Infinity) ttls.delete(op.key);
      else if (ttlMs !== undefined && "value" in op) ttls.set(op.key, op.value ?? "");
      else if (op.kind === "put" && !("keepTtl" in op)) ttls.delete(op.key);
    };
    switch (op.kind) {
      case "get":
        return before;
      case "contains":
        return held.has(op.key);
      case "ttl":
        return held.has(op.key) ? ttls.has(op.key) : null;
      case "put":
        if (!("keepTtl" in op) || before !== null) set(op.value);
        return "keepTtl" in op ? before !== null : null;
      case "merge":
        set([before, op.value].filter((part) => part !== null).join());
        return null;
      case "delete":
        set(null);
        return null;
      case "getAndPut":
        set(op.value);
        return before;
      case "putIfAbsent":
        if (before === null) set(op.value);
        return before;
      case "cas":
        if (before === op.expected) set(op.value);
        return before === op.expected;
      case "expire":
        if (ttls.get(op.key) === op.value) set(null);
        return null;
    }
  });
}

/** `unheard`: a grant whose answer is lost. `leaseEnds` is in no history. */
const lockEventArb = fc.record({
  kind: fc.constantFrom("lock", "lock", "keep", "unlock", "owner", "unheard", "leaseEnds"),
  /** Whose token a `keep` or `unlock` has: 0 is the newest grant. */
  back: fc.constantFrom(0, 0, 0, 1),
  before: fc.double({ min: 0.01, max: 4, noNaN: true }),
  after: fc.double({ min: 0.01, max: 4, noNaN: true }),
});
type LockEvent = typeof lockEventArb extends fc.Arbitrary<infer Event> ? Event : never;

/**
 * What acquirers are told by one lock with a lease that runs the events in the order given. Each call lasts a while
 * around its instant.
 */
function lockCallsOf(events: readonly LockEvent[]): Timed<LockOp, LockResult>[] {
  const key = "k";
  const tokens: number[] = [];
  let owner: Grant | null = null;
  return events.flatMap(({ kind, back, before, after }, at) => {
    const call = (op: LockOp, result: LockResult, to = at + after) => [{ op, from: at - before, to, result }];
    const [holder, token] = [`h${at}`, tokens.at(-1 - back) ?? 0];
    switch (kind) {
      case "lock":
        if (owner !== null) return call({ kind, key, holder }, owner);
        owner = { holder, token: at + 1 };
        tokens.push(owner.token);
        return call({ kind, key, holder }, owner.token);
      case "unheard":
        owner ??= { holder, token: at + 1 };
        return call({ kind: "lock", key, holder }, null, Infinity);
      case "keep":
        return owner?.token === token ? call({ kind, key, token }, null) : [];
      case "unlock":
        if (owner?.token === token) owner = null;
        return token === 0 ? [] : call({ kind, key, token }, null);
      case "owner":
        return call({ kind, key }, owner);
      case "leaseEnds":
        owner = null;
        return [];
    }
  });
}

interface Timed<Op = RegisterOp, Result = RegisterResult> {
  readonly op: Op;
  readonly from: number;
  /** Infinity: open. */
  readonly to: number;
  readonly result: Result;
}

/** Makes operations of intervals on any scale; equal times count as overlapping. */
function operationsOf<Op, Result>(timed: readonly Timed<Op, Result>[]): Operation<Op, Result>[] {
  const events = timed.flatMap(({ from, to }, id) => [
    { at: from, id, isReturn: false },
    { at: to, id, isReturn: true },
  ]);
  events.sort((a, b) => (a.at === b.at ? Number(a.isReturn) - Number(b.isReturn) : a.at - b.at));
  const positions = timed.map(() => ({ invokedAt: 0, returnedAt: Infinity }));
  events.forEach(({ at, id, isReturn }, position) => {
    const of = positions[id]!;
    if (!isReturn) of.invokedAt = position;
    else if (at !== Infinity) of.returnedAt = position;
  });
  return timed
    .map(({ op, from, to, result }, id) => ({
      id,
      clientId: `c${id}`,
      op,
      outcome: to === Infinity ? ({ kind: "open" } as const) : ({ kind: "ok", result } as const),
      ...positions[id]!,
      invokedMs: from,
      returnedMs: to,
    }))
    .sort((a, b) => a.invokedAt - b.invokedAt);
}

/**
 * Decides by trying every order of every subset of the open operations: the definition itself, for a handful of
 * operations.
 */
function isLinearizableByDefinition(operations: readonly RegisterOperation[]): boolean {
  const search = (order: readonly RegisterOperation[], left: readonly RegisterOperation[]): boolean => {
    const answers = answersOf(order.map(({ op }) => op));
    const fits = order.every(({ outcome }, at) => outcome.kind !== "ok" || outcome.result === answers[at]);
    if (!fits) return false;
    if (left.every(({ outcome }) => outcome.kind !== "ok")) return true;
    const earliestReturn = Math.min(...left.map(({ returnedAt }) => returnedAt));
    return left.some(
      (next) =>
        next.invokedAt < earliestReturn &&
        search(
          [...order, next],
          left.filter((other) => other !== next),
        ),
    );
  };
  return search([], operations);
}

describe("history: linearizability of random histories", () => {
  it("accepts every sequential history", async () => {
    await fc.assert(
      fc.property(fc.array(opArb(["a", "b"]), { maxLength: 60 }), (ops) => {
        const answers = answersOf(ops);
        const timed = ops.map((op, at) => ({ op, from: at, to: at + 0.5, result: answers[at]! }));
        assert.deepEqual(checkLinearizable(operationsOf(timed), registerModel), { ok: true });
      }),
    );
  });

  it("accepts every history whose answers came from one instant inside each operation", async () => {
    const slackArb = fc.double({ min: 0.01, max: 6, noNaN: true });
    const callArb = fc.record({
      op: opArb(["a", "b", "c"]),
      before: slackArb,
      after: slackArb,
      fate: fc.constantFrom("answered", "answered", "answered", "applied but open", "lost"),
    });
    await fc.assert(
      fc.property(fc.array(callArb, { maxLength: 60 }), (calls) => {
        const applied = calls.map((call, at) => ({ ...call, at })).filter(({ fate }) => fate !== "lost");
        const answers = answersOf(applied.map(({ op }) => op));
        const results = new Map(applied.map(({ at }, index) => [at, answers[index]!]));
        const timed = calls.map(({ op, before, after, fate }, at) => ({
          op,
          from: at - before,
          to: fate === "answered" ? at + after : Infinity,
          result: results.get(at) ?? null,
        }));
        assert.deepEqual(checkLinearizable(operationsOf(timed), registerModel), { ok: true });
      }),
    );
  });

  it("refuses every sequential history of unique writes with a stale read put in", async () => {
    const arb = fc
      .integer({ min: 2, max: 40 })
      .chain((writes) => fc.record({ after: fc.integer({ min: 1, max: writes - 1 }), writes: fc.constant(writes) }))
      .chain(({ after, writes }) =>
        fc.record({
          after: fc.constant(after),
          stale: fc.integer({ min: 0, max: after - 1 }),
          writes: fc.constant(writes),
        }),
      );
    await fc.assert(
      fc.property(arb, ({ writes, after, stale }) => {
        const timed: Timed[] = Array.from({ length: writes }, (_, at) => ({
          op: { kind: "put", key: "k", value: `v${at}` },
          from: at,
          to: at + 0.4,
          result: null,
        }));
        timed.push({ op: { kind: "get", key: "k" }, from: after + 0.5, to: after + 0.6, result: `v${stale}` });
        const verdict = checkLinearizable(operationsOf(timed), registerModel);
        assert.ok(!verdict.ok && verdict.kind === "violation");
      }),
    );
  });

  it("agrees with the definition on small histories with any answers @slow", async () => {
    const callArb = fc.record({
      op: opArb(["k"]),
      from: fc.integer({ min: 0, max: 8 }),
      length: fc.constantFrom(1, 2, 4, 6, Infinity),
      result: fc.oneof(heldArb, fc.boolean()),
      honest: fc.boolean(),
    });
    let accepted = 0;
    let refused = 0;
    await fc.assert(
      fc.property(fc.array(callArb, { minLength: 1, maxLength: 6 }), (calls) => {
        const answers = answersOf(calls.map(({ op }) => op));
        const timed = calls.map(({ op, from, length, result, honest }, at) => ({
          op,
          from,
          to: from + length,
          result: honest ? answers[at]! : result,
        }));
        const operations = operationsOf(timed);
        const expected = isLinearizableByDefinition(operations);
        if (expected) accepted++;
        else refused++;
        assert.equal(checkLinearizable(operations, registerModel).ok, expected);
      }),
      { numRuns: 2_000 },
    );
    assert.ok(accepted > 100 && refused > 100, `${accepted} accepted, ${refused} refused: the generator is one-sided`);
  });

  it("checks 10,000 operations of 32 clients over 100 keys within 2 s @slow", async function () {
    this.timeout(2_000);
    const [calls] = await fc.sample(
      fc.array(
        fc.record({
          op: opArb(Array.from({ length: 100 }, (_, key) => `k${key}`)),
          slack: fc.integer({ min: 1, max: 32 }),
        }),
        { minLength: 10_000, maxLength: 10_000, size: "max" },
      ),
      { numRuns: 1 },
    );
    const answers = answersOf(calls!.map(({ op }) => op));
    const timed = calls!.map(({ op, slack }, at) => ({
      op,
      from: at - slack,
      to: at % 50 === 0 ? Infinity : at + 33 - slack,
      result: answers[at]!,
    }));
    assert.deepEqual(checkLinearizable(operationsOf(timed), registerModel), { ok: true });
  });
});

describe("history: linearizability of random histories of a lock", () => {
  it("accepts whatever one lock answers, also if leases end and grants go unheard @slow", async () => {
    await fc.assert(
      fc.property(fc.array(lockEventArb, { maxLength: 60, size: "max" }), (events) => {
        assert.deepEqual(checkLinearizable(operationsOf(lockCallsOf(events)), lockModel), { ok: true });
      }),
      { numRuns: 500 },
    );
  });

  it("refuses each of them once a holder counts on its lease after the next grant @slow", async () => {
    await fc.assert(
      fc.property(fc.array(lockEventArb, { minLength: 40, maxLength: 60 }), fc.nat(), (events, pick) => {
        const calls = lockCallsOf(events);
        const grants = calls.filter(({ result }) => typeof result === "number");
        fc.pre(grants.length > 1);
        const [first, next] = grants.slice(pick % (grants.length - 1));
        const op = { kind: "keep", key: "k", token: first!.result as number } as const;
        calls.push({ op, from: next!.to + 0.1, to: next!.to + 0.2, result: null });
        const verdict = checkLinearizable(operationsOf(calls), lockModel);
        assert.ok(!verdict.ok && verdict.kind === "violation");
      }),
    );
  });
});
