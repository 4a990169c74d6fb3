import assert from "node:assert/strict";
import * as fc from "fast-check";
import { createStoreBudget, createTenantBudgets, type MemoryBudget } from "./memory-budget.js";

const MIB = 1 << 20;

function createTree(limitBytes = 60 * MIB) {
  const store = createStoreBudget({ heapLimitBytes: 3 * limitBytes });
  return { store, a: createTenantBudgets(store), b: createTenantBudgets(store) };
}

/** Reserves until it is refused, and returns the budget's size in MiB. */
function fill(budget: MemoryBudget): number {
  while (budget.canReserve(MIB / 4)) budget.reserve(MIB / 4);
  return budget.usedBytes / MIB;
}

describe("memory budgets", () => {
  it("give one kind a third of the store, and one tenant half", () => {
    const { store, a } = createTree();
    assert.equal(fill(a.budgets.requests), 20);
    for (const budget of Object.values(a.budgets)) fill(budget);
    assert.equal(Math.floor(store.usedBytes / MIB), 30);
  });

  it("refuse the largest tenant first", () => {
    const { a, b } = createTree();
    for (const budget of Object.values(a.budgets)) budget.reserve(7 * MIB);
    b.budgets.requests.reserve(8 * MIB);
    assert.deepEqual([a.budgets.requests.tryReserve(1), b.budgets.requests.tryReserve(MIB)], [false, true]);
  });

  it("guarantee 256 KiB of each kind on a full store", () => {
    const { store, a, b } = createTree();
    a.budgets.responses.reserve(2 * store.limitBytes);
    assert.deepEqual([fill(a.budgets.leases.child()), fill(b.budgets.responses.child())], [0.25, 0.25]);
  });

  it("keep their fixed limits on an unlimited heap", () => {
    const { requests } = createTree(Infinity).a.budgets;
    assert.deepEqual([fill(requests.child({ limitBytes: MIB })), fill(requests.child())], [1, 255]);
  });

  it("sum their children's bytes, and are empty once all calls have released theirs", async () => {
    const step = fc.tuple(fc.nat(15), fc.constantFrom("try", "reserve", "release"), fc.nat(16 * MIB));
    const sum = (budgets: MemoryBudget[]) => budgets.reduce((bytes, { usedBytes }) => bytes + usedBytes, 0);
    await fc.assert(
      fc.property(fc.array(step, { minLength: 30 }), (steps) => {
        const { store, a, b } = createTree();
        const kinds = [a, b].flatMap(({ budgets }) => Object.values(budgets));
        const calls = kinds.flatMap((kind) => [kind.child(), kind.child()]);
        let expected = 0;
        for (const [index, action, wanted] of steps) {
          const call = calls[index]!;
          const bytes = action === "release" ? Math.min(wanted, call.usedBytes) : wanted;
          if (action !== "try") call[action](bytes);
          else if (!call.tryReserve(bytes)) continue;
          else assert.ok(store.usedBytes <= store.limitBytes || call.usedBytes <= MIB / 4);
          expected += action === "release" ? -bytes : bytes;
          for (const level of [calls, kinds, [a.memory, b.memory], [store]]) assert.equal(sum(level), expected);
          assert.equal(a.memory.usedBytes, sum(calls.slice(0, 8)));
        }
        for (const call of calls) call.release();
        for (const { usedBytes } of [store, a.memory, b.memory, ...kinds]) assert.equal(usedBytes, 0);
      }),
    );
  });
});
