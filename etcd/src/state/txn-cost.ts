/**
 * Bounds the cost of applying a transaction, measured in key visits. Apply blocks the keyspace's log on every replica,
 * and again after a restart. The result must be deterministic, so changing a number here needs a new feature level
 * (cluster version).
 */
import { CompareTarget, SortTarget } from "@rhea/proto/etcd";
import { keyCounter, type Work } from "../work.js";
import { liveAt } from "./key-index.js";
import type { KeyspaceState } from "./keyspace-state.js";
import type { Operation, OperationOf, Transaction } from "./requests.js";
import { ROW_OVERHEAD } from "./rows.js";
import type { Span } from "./span.js";

/** One scan of a key range, with its visits per key and its reads per value. */
interface Scan {
  readonly span: Span;
  readonly visits: number;
  readonly reads: number;
  /** Default: the newest. */
  readonly revision?: number;
}

interface Parts {
  readonly scans: Scan[];
  /** The key and value lengths of its puts, which later scans may visit. */
  readonly puts: (readonly [key: number, value: number])[];
}

const SORT = { visits: 3, reads: 32 } as const;
/** The cost of reading the largest possible value. */
const VALUE_UNITS = 6 << 10;

/** About one second of work, plus three scans of all keys. */
export const maxTxnCost = ({ bytes }: KeyspaceState): number => 2 ** 22 + Math.floor(bytes / 64);

const costOf = ({ visits, reads }: Scan, keyBytes: number, valueBytes: number): number =>
  visits * (1 + (keyBytes >> 8)) + reads * (8 + (valueBytes >> 8));

function scanOf({ span, request: { sortTarget, revision } }: OperationOf<"range">): Scan {
  const visits = sortTarget === SortTarget.BY_KEY ? 1 : SORT.visits;
  const reads = sortTarget === SortTarget.BY_VALUE ? SORT.reads : 0;
  return { span, visits, reads, revision: revision > 0 ? revision : Infinity };
}

function gather(one: Operation, parts: Parts = { scans: [], puts: [] }): Parts {
  if (one.kind === "txn") {
    for (const { span, request } of one.compares) {
      const reads = Number(request.target === CompareTarget.VALUE);
      if (reads > 0 || !span.isSingle) parts.scans.push({ span, visits: 1, reads });
    }
    for (const inner of [...one.success, ...one.failure]) gather(inner, parts);
  } else if (one.kind === "put") parts.puts.push([one.request.key.length, one.request.value.length]);
  else if (!one.span.isSingle)
    parts.scans.push(one.kind === "range" ? scanOf(one) : { span: one.span, visits: 1, reads: 0 });
  return parts;
}

/** Whether it compares or sorts the values of a range. */
export const readsManyValues = (operation: Operation): boolean =>
  gather(operation).scans.some(({ reads, span }) => reads > 0 && !span.isSingle);

/**
 * An upper bound for the extra cost if pending writes are applied first. `units` counts one per key and per 256 bytes.
 */
export function costOfPending(operation: Operation, units: number): number {
  const maxCostOf = (scan: Scan) => (scan.span.isSingle ? Math.min(units, VALUE_UNITS) : units * costOf(scan, 0, 0));
  return gather(operation).scans.reduce((sum, scan) => sum + maxCostOf(scan), 0);
}

/**
 * Scans only if the keyspace is large enough to exceed the limit, since a follower has no other reason to read the
 * ranges.
 */
export function* exceedsCostLimit(state: KeyspaceState, transaction: Transaction): Work<boolean> {
  const { scans, puts } = gather(transaction);
  // Each key has a row, so this is at least one for each key and for each 256 bytes of keys and values.
  let units = state.bytes / Math.min(ROW_OVERHEAD, 256);
  for (const [key, value] of puts) units += 1 + ((key + value) >> 8);
  const max = scans.reduce((sum, scan) => sum + units * costOf(scan, 0, 0), 0);
  return max > maxTxnCost(state) && (yield* txnCost(state, transaction)) > maxTxnCost(state);
}

/** The cost of both branches. Counting stops above the limit, and each value counts as at least `minBytes`. */
export function* txnCost(state: KeyspaceState, operation: Operation, minBytes = 0): Work<number> {
  const { scans, puts } = gather(operation);
  const [allowed, shouldYield] = [maxTxnCost(state), keyCounter()];
  let cost = 0;
  for (const scan of scans) {
    const { start, end, isSingle } = scan.span;
    if (!isSingle) for (const [key, value] of puts) cost += costOf(scan, key, value);
    // Deleted keys count too, because a scan has to skip them.
    for (const slice of state.index.slices(start, end)) {
      for (const history of slice) {
        const size = liveAt(history, scan.revision ?? Infinity)?.size;
        cost += costOf(scan, history.key.length, size === undefined ? 0 : Math.max(minBytes, size));
        if (cost > allowed) return cost;
        if (shouldYield(history.key)) yield;
      }
    }
    yield;
  }
  return cost;
}
