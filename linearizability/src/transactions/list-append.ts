/**
 * Checks a history of transactions on append-only lists for strict serializability, in the manner of Jepsen's Elle.
 * Elements are unique, so the longest read of a key gives the order of its writes. That yields write-write, write-read
 * and read-write dependencies, which together with real-time order must form no cycle.
 */
import type { Operation } from "../record.js";
import { Graph } from "./graph.js";

/** Lists by key. An absent key is an empty list. */
export type Lists = Readonly<Record<string, readonly number[]>>;

/** A transaction or a single-key call. */
export interface ListTransaction {
  /** The element that it appends to each key. No element is appended to a key twice. */
  readonly appends: Readonly<Record<string, number>>;
  /** It commits only if the keys hold these lists, which must come from reads that ended before it began. */
  readonly checks: Lists;
}

/** What a committed transaction read, before its own appends. */
export type ListResult = Lists | "checkFailed";

type Transaction = Operation<ListTransaction, ListResult>;

interface KeyHistory {
  /** By element. */
  readonly writers: Map<number, Transaction>;
  readonly reads: { readonly reader: Transaction; readonly list: readonly number[] }[];
  /** The longest list that was read. */
  order: readonly number[];
}

const REAL_TIME = "real time";

const hasFailedCheck = ({ outcome }: Transaction): boolean => outcome.kind === "ok" && outcome.result === "checkFailed";
const isAborted = (txn: Transaction): boolean => txn.outcome.kind === "failed" || hasFailedCheck(txn);

/**
 * Describes the first anomaly, or returns undefined. End the history with a read of every key, or lost writes may go
 * unnoticed. Pass the whole history, because a transaction's `id` is used as its index.
 */
export function checkListAppend(history: readonly Transaction[]): string | undefined {
  const keys = new Map<string, KeyHistory>();
  const historyOf = (key: string): KeyHistory => {
    return keys.getOrInsertComputed(key, () => ({ writers: new Map<number, Transaction>(), reads: [], order: [] }));
  };
  const addReads = (reader: Transaction, lists: Lists): void => {
    for (const [key, list] of Object.entries(lists)) {
      const known = historyOf(key);
      known.reads.push({ reader, list });
      if (list.length > known.order.length) known.order = list;
    }
  };
  const committed = new Set<Transaction>();
  for (const txn of history) {
    for (const [key, element] of Object.entries(txn.op.appends)) historyOf(key).writers.set(element, txn);
    if (txn.outcome.kind !== "ok" || txn.outcome.result === "checkFailed") continue;
    committed.add(txn);
    addReads(txn, txn.outcome.result);
  }
  for (const [key, known] of keys) {
    const anomaly = checkElements(known);
    if (anomaly !== undefined) return `key ${key}: ${anomaly}`;
    // A transaction without a response has committed if one of its elements was read.
    for (const writer of writersInOrder(known)) committed.add(writer);
  }
  for (const txn of committed) addReads(txn, txn.op.checks);

  const graph = new Graph();
  for (const [key, known] of keys) addDependencies(graph, key, known, committed);
  addRealTimeOrder(graph, committed);
  const steps = graph.findCycle().flatMap(({ from, label }) => {
    const txn = history[from];
    return txn === undefined ? [] : `${summaryOf(txn)}, which precedes the next by ${label}`;
  });
  if (steps.length > 0) return `dependency cycle:\n${steps.join("\n")}`;
  const spurious = history.find((txn) => hasFailedCheck(txn) && !mayHaveConflicted(txn, historyOf));
  return spurious && `a check failed although no checked key had changed: ${summaryOf(spurious)}`;
}

function writersInOrder({ order, writers }: KeyHistory): Transaction[] {
  return order.flatMap((element) => writers.get(element) ?? []);
}

function checkElements({ order, writers, reads }: KeyHistory): string | undefined {
  if (new Set(order).size < order.length) return `duplicate element in [${order.join()}]`;
  for (const element of order) {
    const writer = writers.get(element);
    if (writer === undefined) return `element ${element} was never written`;
    if (isAborted(writer)) return `aborted read of element ${element}, from ${summaryOf(writer)}`;
  }
  const divergent = reads.find(({ list }) => list.some((element, i) => element !== order[i]));
  return divergent && `incompatible orders: [${order.join()}] and the read of ${summaryOf(divergent.reader)}`;
}

function addDependencies(graph: Graph, key: string, known: KeyHistory, committed: ReadonlySet<Transaction>): void {
  const ordered = writersInOrder(known);
  const observed = new Set(ordered);
  // Appends that nobody has read follow all others, in an unknown order.
  const unobserved = [...known.writers.values()].filter((txn) => committed.has(txn) && !observed.has(txn));
  const writersAt = (index: number) => (index < ordered.length ? ordered.slice(index, index + 1) : unobserved);
  for (const [i, writer] of ordered.entries())
    for (const next of writersAt(i + 1)) graph.add(writer.id, next.id, `write-write on ${key}`);
  for (const { reader, list } of known.reads) {
    const writer = ordered[list.length - 1];
    if (writer !== undefined) graph.add(writer.id, reader.id, `write-read on ${key}`);
    for (const next of writersAt(list.length))
      if (next !== reader) graph.add(reader.id, next.id, `read-write on ${key}`);
  }
}

/**
 * An edge for every ordered pair would be quadratic. Instead, the history's events form a chain of extra nodes, with
 * negative ids.
 */
function addRealTimeOrder(graph: Graph, committed: ReadonlySet<Transaction>): void {
  const nodeOf = (event: number): number => -1 - event;
  let lastInvocation = 0;
  for (const { id, invokedAt, returnedAt } of committed) {
    graph.add(nodeOf(invokedAt), id, REAL_TIME);
    if (returnedAt !== Infinity) graph.add(id, nodeOf(returnedAt), REAL_TIME);
    lastInvocation = Math.max(lastInvocation, invokedAt);
  }
  for (let event = 0; event < lastInvocation; event++) graph.add(nodeOf(event), nodeOf(event + 1), REAL_TIME);
}

/** Whether one of the checked lists can have grown before the transaction returned. */
function mayHaveConflicted(txn: Transaction, historyOf: (key: string) => KeyHistory): boolean {
  return Object.entries(txn.op.checks).some(([key, expected]) =>
    [...historyOf(key).writers].some(
      ([element, writer]) => !isAborted(writer) && writer.invokedAt < txn.returnedAt && !expected.includes(element),
    ),
  );
}

function summaryOf({ id, clientId, op, outcome, invokedMs, returnedMs }: Transaction): string {
  const result = outcome.kind === "ok" ? JSON.stringify(outcome.result) : outcome.kind;
  return `#${id} (${clientId}, ${invokedMs.toFixed(0)}-${returnedMs.toFixed(0)} ms) ${JSON.stringify(op)} -> ${result}`;
}
