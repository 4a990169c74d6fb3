/**
 * The most that a transaction can cost when it is applied, in looks at a key. The keyspace's log waits meanwhile, on every replica and again after a restart.
 * All replicas must come to the same figure, so changing a number here takes a feature level.
 */
import { CompareTarget, SortTarget } from "@rhea/proto/etcd";
import { keyCounter, type Work } from "../work.js";
import { liveAt } from "./key-index.js";
import type { KeyspaceState } from "./keyspace-state.js";
import type { Operation, OperationOf, Transaction } from "./requests.js";
import { ROW_OVERHEAD } from "./rows.js";
import type { Span } from "./span.js";

/** A walk over the keys of a span: how often it looks at each key, and how often it reads each value. */
interface Pass {
  readonly span: Span;
  readonly looks: number;
  readonly reads: number;
  /** Default: the newest. */
  readonly revision?: number;
}

interface Parts {
  readonly passes: Pass[];
  /** The lengths of its puts' keys and values. Later passes may meet them. */
  readonly puts: (readonly [key: number, value: number])[];
}

const SORT = { looks: 3, reads: 32 } as const;
/** Of the longest value. */
const VALUE_UNITS = 6 << 10;

/** About a second, and on top of that enough to pass three times over all keys. */
export const allowedEffort = ({ bytes }: KeyspaceState): number => 2 ** 22 + Math.floor(bytes / 64);

const costOf = ({ looks, reads }: Pass, keyBytes: number, valueBytes: number): number =>
  looks * (1 + (keyBytes >> 8)) + reads * (8 + (valueBytes >> 8));

function passOf({ span, request: { sortTarget, revision } }: OperationOf<"range">): Pass {
  const looks = sortTarget === SortTarget.BY_KEY ? 1 : SORT.looks;
  const reads = sortTarget === SortTarget.BY_VALUE ? SORT.reads : 0;
  return { span, looks, reads, revision: revision > 0 ? revision : Infinity };
}

function gather(one: Operation, parts: Parts = { passes: [], puts: [] }): Parts {
  if (one.kind === "txn") {
    for (const { span, request } of one.compares) {
      const reads = Number(request.target === CompareTarget.VALUE);
      if (reads > 0 || !span.isSingle) parts.passes.push({ span, looks: 1, reads });
    }
    for (const inner of [...one.success, ...one.failure]) gather(inner, parts);
  } else if (one.kind === "put") parts.puts.push([one.request.key.length, one.request.value.length]);
  else if (!one.span.isSingle)
    parts.passes.push(one.kind === "range" ? passOf(one) : { span: one.span, looks: 1, reads: 0 });
  return parts;
}

/** Whether it compares or sorts the values of a range. */
export const readsManyValues = (operation: Operation): boolean =>
  gather(operation).passes.some(({ reads, span }) => reads > 0 && !span.isSingle);

/** The most that it costs more if so many units are put first: one for each key, and for each 256 bytes. */
export function effortOnUnseen(operation: Operation, units: number): number {
  const mostOf = (pass: Pass) => (pass.span.isSingle ? Math.min(units, VALUE_UNITS) : units * costOf(pass, 0, 0));
  return gather(operation).passes.reduce((sum, pass) => sum + mostOf(pass), 0);
}

/** Counts only where the keyspace's size leaves a doubt: a follower has no other reason to walk the ranges. */
export function* isTooMuchEffort(state: KeyspaceState, transaction: Transaction): Work<boolean> {
  const { passes, puts } = gather(transaction);
  // Each key has a row, so this is at least one for each key and for each 256 bytes of keys and values.
  let units = state.bytes / Math.min(ROW_OVERHEAD, 256);
  for (const [key, value] of puts) units += 1 + ((key + value) >> 8);
  const most = passes.reduce((sum, pass) => sum + units * costOf(pass, 0, 0), 0);
  return most > allowedEffort(state) && (yield* effortOf(state, transaction)) > allowedEffort(state);
}

/** Of both branches. It stops counting above {@link allowedEffort}. No value counts as shorter than `leastBytes`. */
export function* effortOf(state: KeyspaceState, operation: Operation, leastBytes = 0): Work<number> {
  const { passes, puts } = gather(operation);
  const [allowed, endsStep] = [allowedEffort(state), keyCounter()];
  let effort = 0;
  for (const pass of passes) {
    const { start, end, isSingle } = pass.span;
    if (!isSingle) for (const [key, value] of puts) effort += costOf(pass, key, value);
    // Deleted keys count too: a pass has to step over them.
    for (const slice of state.index.slices(start, end)) {
      for (const history of slice) {
        const size = liveAt(history, pass.revision ?? Infinity)?.size;
        effort += costOf(pass, history.key.length, size === undefined ? 0 : Math.max(leastBytes, size));
        if (effort > allowed) return effort;
        if (endsStep(history.key)) yield;
      }
    }
    yield;
  }
  return effort;
}
