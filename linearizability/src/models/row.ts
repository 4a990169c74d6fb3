/** The sequential model of several keys that are read and written atomically. */
import type { Model, Step } from "../model.js";

/** Values by column; an absent column is not in it. */
export type Row = Readonly<Record<string, string>>;

/** An operation on a row: several keys that are read together and written by one atomic command. */
export type RowOp =
  | { readonly kind: "read"; readonly key: string }
  /** Sets the columns given. */
  | { readonly kind: "write"; readonly key: string; readonly values: Row }
  /** Sets the columns given if each of `expected` holds its value. */
  | { readonly kind: "swap"; readonly key: string; readonly expected: Row; readonly values: Row };

/** What the operation answered: `read` the whole row, `swap` whether it was applied, `write` null. */
export type RowResult = Row | boolean | null;

interface State {
  readonly values: Row;
  /** Equal for equal rows. */
  readonly text: string;
}

/** Models atomic rows. A half-applied write, or a read that mixes two states, cannot be linearized. */
export const rowModel: Model<RowOp, RowResult, State> = {
  name: "row",
  keyOf: (op) => op.key,
  initial: stateOf({}),
  step(current, op, outcome): Step<State> {
    if (op.kind === "read") return answer(current, current.text, outcome && textOf(outcome.result));
    if (op.kind === "write") return { ok: true, state: stateOf({ ...current.values, ...op.values }) };
    const fits = Object.entries(op.expected).every(([column, value]) => current.values[column] === value);
    const next = fits ? stateOf({ ...current.values, ...op.values }) : current;
    return answer(next, String(fits), outcome && textOf(outcome.result));
  },
  isReadOnly: (op, { result }) => op.kind === "read" || result === false,
  identify: (current) => current.text,
  describe(op, outcome) {
    const result = outcome === undefined ? "open" : op.kind === "write" ? "done" : textOf(outcome.result);
    if (op.kind === "read") return `read -> ${result}`;
    if (op.kind === "write") return `write ${textOf(op.values)} -> ${result}`;
    return `swap ${textOf(op.expected)} => ${textOf(op.values)} -> ${result}`;
  },
  describeState: (current) => current.text,
};

function answer(state: State, expected: string, observed: string | undefined): Step<State> {
  if (observed !== undefined && observed !== expected) return { ok: false, reason: `would answer ${expected}` };
  return { ok: true, state };
}

function stateOf(values: Row): State {
  return { values, text: textOf(values) };
}

/** Rows are compared by this text. It escapes nothing, so columns and values must not contain its separators. */
function textOf(result: RowResult): string {
  if (result === null || typeof result === "boolean") return String(result);
  const columns = Object.keys(result).sort();
  return `{${columns.map((column) => `${column}: ${result[column] ?? ""}`).join(", ")}}`;
}
