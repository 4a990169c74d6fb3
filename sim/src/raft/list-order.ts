/**
 * Checks histories of append-only lists against the final lists, which give the order of all appends. It takes one
 * pass, whereas the general search in `history/` may give up when many appends have unknown outcomes.
 */
import type { AppendListOp, AppendListResult, Operation } from "@rhea/linearizability";

type ListOperation = Operation<AppendListOp, AppendListResult>;

/**
 * Says what contradicts the final lists; undefined if nothing does. `finalOf` gives the list of a key. Items must be
 * unique. Every read must be a prefix of the final list, and every acknowledged append must be in it, in an order that
 * respects real time.
 */
export function checkListOrder(
  operations: readonly ListOperation[],
  finalOf: (key: string) => readonly string[],
): string | undefined {
  const byKey = new Map<string, ListOperation[]>();
  for (const operation of operations) {
    byKey.getOrInsert(operation.op.key, []).push(operation);
  }
  for (const [key, ofKey] of byKey) {
    const what = checkKey(ofKey, finalOf(key));
    if (what !== undefined) return `key ${key}: ${what}`;
  }
  return undefined;
}

function checkKey(operations: readonly ListOperation[], final: readonly string[]): string | undefined {
  const places = new Map(final.map((item, place) => [item, place]));
  if (places.size < final.length) return "an append took effect twice";
  const invokedAt = new Map<string, number>();
  for (const { op, invokedAt: at } of operations) if (op.kind === "append") invokedAt.set(op.item, at);
  /** For each length: when the latest append in that prefix was invoked. */
  const youngest = [0];
  for (const [i, item] of final.entries()) youngest.push(Math.max(youngest[i] ?? 0, invokedAt.get(item) ?? 0));

  const events: { readonly at: number; readonly operation: ListOperation; readonly isReturn: boolean }[] = [];
  for (const operation of operations) {
    events.push({ at: operation.invokedAt, operation, isReturn: false });
    if (operation.outcome.kind === "ok") events.push({ at: operation.returnedAt, operation, isReturn: true });
  }
  events.sort((a, b) => a.at - b.at);
  /** The longest list that anybody had seen, or made, when each operation began. */
  const floors = new Map<number, number>();
  let seen = 0;
  for (const { operation, isReturn } of events) {
    const { id, op, outcome, returnedAt } = operation;
    if (!isReturn) {
      floors.set(id, seen);
      if (op.kind === "append" && outcome.kind === "failed" && places.has(op.item))
        return `${op.item} was refused for certain, and took effect`;
      continue;
    }
    const floor = floors.get(id) ?? 0;
    let length: number;
    if (op.kind === "append") {
      length = (places.get(op.item) ?? -1) + 1;
      if (length === 0) return `${op.item} was acknowledged, and is lost`;
      if (length <= floor) return `${op.item} stands at ${length}, though a list of ${floor} was seen before it`;
    } else {
      const items = outcome.kind === "ok" ? (outcome.result ?? []) : [];
      length = items.length;
      const problem = items.findIndex((item, i) => final[i] !== item);
      if (problem >= 0)
        return `a read has ${items[problem] ?? ""} at ${problem + 1}, the list has ${final[problem] ?? "nothing"}`;
      if (length < floor) return `a stale read: it has ${length} items, ${floor} were seen before it began`;
    }
    if ((youngest[length] ?? 0) > returnedAt) return `an item of the first ${length} was seen before it was appended`;
    seen = Math.max(seen, length);
  }
  return undefined;
}
