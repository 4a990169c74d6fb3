/** The entry point of the linearizability checker: partitions a history by key, and searches each part. */
import type { Model } from "./model.js";
import type { History, Operation } from "./record.js";
import { searchLinearization } from "./search.js";
import { describeCounterexample } from "./counterexample.js";

/** The result of a check. `undecided` means that the search reached its step limit. */
export type Verdict =
  | { readonly ok: true }
  | {
      readonly ok: false;
      readonly kind: "violation" | "undecided";
      readonly key: string;
      /** A readable counterexample: the longest valid order, and why no operation can follow it. */
      readonly witness: string;
    };

export interface CheckLimits {
  /** Model steps per key after which a check is abandoned as `undecided`. Default 5,000,000 (some seconds). */
  readonly maxStepsPerKey?: number;
}

const DEFAULT_MAX_STEPS = 5_000_000;

/**
 * Checks whether a history is linearizable: whether every completed operation can be given one instant between its
 * invocation and its return so that, in that order, the model gives the observed answers. Open operations may be given
 * an instant after their invocation, or none. Sources: Wing and Gong 1993; Lowe, "Testing for linearizability", 2017.
 *
 * Each key is searched by itself. The worst case is exponential in the writes of one key that overlap (an open one
 * overlaps everything after it), so keep keys many when clients are many. An operation on several keys is recorded as
 * one operation per key, with the same invocation and return: that checks each key, not the atomicity of the whole.
 *
 * An array of operations must be in order of invocation, as `History.operations` returns it.
 */
export function checkLinearizable<Op, Result, State>(
  history: History<Op, Result> | readonly Operation<Op, Result>[],
  model: Model<Op, Result, State>,
  limits: CheckLimits = {},
): Verdict {
  const operations = "operations" in history ? history.operations() : history;
  for (const [key, ofKey] of partition(operations, model)) {
    const end = searchLinearization(ofKey, model, limits.maxStepsPerKey ?? DEFAULT_MAX_STEPS);
    if (end === undefined) continue;
    const kind = end.gaveUpAfter === undefined ? "violation" : "undecided";
    return { ok: false, kind, key, witness: describeCounterexample(key, ofKey, model, end) };
  }
  return { ok: true };
}

/** Groups operations by key, without those that certainly had no effect. */
function partition<Op, Result, State>(
  operations: readonly Operation<Op, Result>[],
  model: Model<Op, Result, State>,
): Map<string, Operation<Op, Result>[]> {
  const byKey = new Map<string, Operation<Op, Result>[]>();
  for (const operation of operations) {
    if (operation.outcome.kind === "failed") continue;
    const key = model.keyOf(operation.op);
    byKey.getOrInsert(key, []).push(operation);
  }
  return byKey;
}
