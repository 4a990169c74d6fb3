/**
 * The budget of one check, in steps of roughly 50 ns. It counts work instead of time, so a value gets the same answer
 * on every store and under any load. Checks are synchronous, so one counter serves them all.
 */
import { isContainer, type Json } from "./json.js";

/** The validator's work on a part of a value up to this weight is covered by the cost of an evaluation. */
const UNMETERED = { weight: 64, keys: 16 } as const;
const STEPS_PER_KEY = 12;

let stepsLeft = Infinity;

/** Throws a RangeError once the budget is used up, as a stack overflow does. */
export function spend(steps: number): void {
  if ((stepsLeft -= steps) < 0) throw new RangeError("the budget of the check is used up");
}

/** Runs `work` with a budget of its own, and adds what it has spent to `cost`. */
export function withBudget<T>(steps: number, cost: { steps: number }, work: () => T): T {
  const outer = stepsLeft;
  stepsLeft = steps;
  try {
    return work();
  } finally {
    cost.steps += steps - Math.max(stepsLeft, 0);
    stepsLeft = outer;
  }
}

/**
 * Wraps the large arrays and objects of a value, in place, in proxies that charge for each read. The validator counts
 * neither the keys that it lists nor the items that it compares.
 */
export function metered(value: Json): { readonly value: Json; readonly weight: number } {
  if (!isContainer(value)) return { value, weight: typeof value === "string" ? 1 + (value.length >> 6) : 1 };
  const members = value as Record<string, Json>;
  let [count, keyWeight, weight] = [0, 0, 1];
  for (const key of Array.isArray(value) ? value.keys() : Object.keys(value)) {
    const child = metered(members[key] ?? null);
    members[key] = child.value;
    weight += child.weight;
    if (typeof key === "string") keyWeight += key.length >> 3;
    count++;
  }
  weight += keyWeight;
  if (weight <= UNMETERED.weight && count <= UNMETERED.keys) return { value, weight };
  const stepsPerRead = 2 + Math.min(UNMETERED.weight, weight / count);
  const proxy = new Proxy(members, {
    get: (target, key: string) => (spend(stepsPerRead), target[key]),
    ownKeys: (target) => (spend(STEPS_PER_KEY * count + keyWeight), Reflect.ownKeys(target)),
  });
  return { value: proxy, weight };
}
