/** Orders the changes of a batch so that each transaction's are adjacent. Pure. */
import { toLatin1 } from "@rhea/common";
import type { KeyChange } from "@rhea/proto";

type Change = Pick<KeyChange, "key" | "step" | "transactionId">;

/** A node of the precedence graph. */
interface Transaction<C> {
  readonly changes: C[];
  readonly successors: { readonly transaction: Transaction<C>; readonly by: Order }[];
  /** Incoming edges from transactions that have not been emitted. */
  readonly waitsFor: Record<Order, number>;
}

/**
 * Locks make the order by key acyclic. The order by region is only a preference, because two regions can resolve
 * unrelated transactions in opposite orders.
 */
type Order = "key" | "region";

/** Sorts topologically, by Kahn's algorithm. Each log has all changes of its keys, oldest first. */
export function inTransactionOrder<C extends Change>(logs: readonly (readonly C[])[]): C[] {
  const all = precedenceGraph(logs);
  const emitted = new Set<Transaction<C>>();
  const ready: Transaction<C>[] = [];
  const readyByKey: Transaction<C>[] = [];
  const offer = (transaction: Transaction<C>): void => {
    const { key, region } = transaction.waitsFor;
    if (key === 0) (region === 0 ? ready : readyByKey).push(transaction);
  };
  all.forEach(offer);
  for (let [atReady, atByKey] = [0, 0]; emitted.size < all.length;) {
    const next = atReady < ready.length ? ready[atReady++] : readyByKey[atByKey++];
    // Only a forced recovery can leave a cycle. The order of each key's changes matters most.
    if (next === undefined) return logs.flat();
    if (emitted.has(next)) continue;
    emitted.add(next);
    for (const { transaction, by } of next.successors) {
      transaction.waitsFor[by]--;
      offer(transaction);
    }
  }
  return [...emitted].flatMap(({ changes }) => changes);
}

function precedenceGraph<C extends Change>(logs: readonly (readonly C[])[]): Transaction<C>[] {
  const byId = new Map<string, Transaction<C>>();
  const lastWriters = new Map<string, Transaction<C>>();
  for (const log of logs) {
    let previous: Transaction<C> | undefined;
    for (const change of log) {
      const key = toLatin1(change.key);
      // A change without a transaction ID is grouped by its revision (half its step, rounded up) and its key.
      const id = change.transactionId || `${Math.ceil(change.step / 2)} ${key}`;
      const transaction = byId.get(id) ?? { changes: [], successors: [], waitsFor: { key: 0, region: 0 } };
      byId.set(id, transaction);
      transaction.changes.push(change);
      addEdge(lastWriters.get(key), transaction, "key");
      addEdge(previous, transaction, "region");
      lastWriters.set(key, transaction);
      previous = transaction;
    }
  }
  return [...byId.values()];
}

function addEdge<C>(from: Transaction<C> | undefined, transaction: Transaction<C>, by: Order): void {
  if (from === undefined || from === transaction) return;
  from.successors.push({ transaction, by });
  transaction.waitsFor[by]++;
}
