/** The sequential model of a lock with a lease, for the linearizability checker. */
import type { Model, Step } from "../model.js";

/** One grant of a lock. `holder` names the call that asked for it. */
export interface Grant {
  readonly holder: string;
  readonly token: number;
}

/** An operation on a lock, as an acquirer sees it. */
export type LockOp =
  | { readonly kind: "lock"; readonly key: string; readonly holder: string }
  /** The holder relies on its lease at this instant, because the lease has not run out by its clock. */
  | { readonly kind: "keep"; readonly key: string; readonly token: number }
  | { readonly kind: "unlock"; readonly key: string; readonly token: number }
  | { readonly kind: "owner"; readonly key: string };

/**
 * What the operation answered: `lock` its token or who has the lock instead, `owner` who has it (null: nobody), the
 * others null.
 */
export type LockResult = number | Grant | null;

interface Newest extends Grant {
  /** It was released, or its lease was seen to be over. */
  readonly isOver: boolean;
}

/**
 * Models a lock with a lease and fencing tokens, without a clock. A lease may end at any time, but not before a `keep`
 * of its holder. So a second holder shows as a `keep` that has no place in any order.
 *
 * One call may send several commands, and one that was abandoned may arrive at any time. So a response may name a grant
 * that its acquirer never heard of, if the token is new. That covers all that an open `lock` can do.
 */
export const lockModel: Model<LockOp, LockResult, Newest> = {
  name: "lock",
  keyOf: (op) => op.key,
  initial: { holder: "", token: 0, isOver: true },
  step(newest, op, outcome): Step<Newest> {
    const state = outcome === undefined ? newest : after(newest, op, outcome.result);
    return state === undefined ? { ok: false, reason: `the newest grant is ${show(newest)}` } : { ok: true, state };
  },
  isReadOnly: (op) => op.kind === "keep",
  identify: show,
  describe(op, outcome) {
    const what =
      op.kind === "lock" ? `lock for ${op.holder}` : op.kind === "owner" ? "owner" : `${op.kind} ${op.token}`;
    if (outcome === undefined) return `${what} -> open`;
    const { result } = outcome;
    if (result === null) return `${what} -> ${"token" in op ? "done" : "nobody"}`;
    return `${what} -> ${typeof result === "number" ? `token ${result}` : `held by ${result.holder} with ${result.token}`}`;
  },
  describeState: show,
};

/** The lock's state after an operation, or undefined if its result is impossible. */
function after(newest: Newest, op: LockOp, result: LockResult): Newest | undefined {
  if (op.kind === "keep") return newest.token === op.token && !newest.isOver ? newest : undefined;
  if (op.kind === "unlock") return newest.token === op.token ? { ...newest, isOver: true } : newest;
  if (result === null) return op.kind === "owner" ? { ...newest, isOver: true } : undefined;
  if (typeof result === "number")
    return op.kind === "lock" && result > newest.token
      ? { holder: op.holder, token: result, isOver: false }
      : undefined;
  if (result.token > newest.token) return { ...result, isOver: false };
  return result.token === newest.token && result.holder === newest.holder && !newest.isOver ? newest : undefined;
}

function show({ holder, token, isOver }: Newest): string {
  return token === 0 ? "none" : `token ${token} of ${holder}${isOver ? ", which is over" : ""}`;
}
