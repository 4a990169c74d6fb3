/**
 * The backtracking search of the linearizability checker. For example, on one register:
 *
 *     A  |------------ put 1 ------------|
 *     B     |-- get: 1 --|
 *     C                     |-- get: absent --|
 *
 * B needs A before it, so the only valid start is A, B. C began after B returned, so it must follow, but the register
 * then holds 1. The search fails, and reports A, B as the longest valid order. Had C overlapped B, then C, A, B would
 * be a linearization.
 */
import type { Model } from "./model.js";
import { createPending, type Pending } from "./pending.js";
import type { Operation } from "./record.js";
import { createVisited, type Visited } from "./visited.js";

/** Where a search for a linearization ended without one. */
export interface SearchFailure<Op, Result, State> {
  /** The longest order found that fits all its answers. */
  readonly order: readonly Operation<Op, Result>[];
  /** The state after that order. */
  readonly state: State;
  /** Set when the search was abandoned after that many steps. */
  readonly gaveUpAfter?: number;
}

/** One operation that may come next, and what it would lead to. */
interface Choice<State> {
  readonly index: number;
  readonly isOpen: boolean;
  readonly state: State;
}

/** One level of the depth-first search: a model state and the operations that may follow it. */
interface Frame<State> {
  readonly state: State;
  /** The state before the open operation just taken; undefined after a completed one. */
  readonly withoutOpen: { readonly state: State } | undefined;
  readonly choices: Choice<State>[];
  /** How many of `choices` have been tried. */
  tried: number;
  /** Whether `choices` includes the open operations yet, which are tried last. */
  hasOpen: boolean;
}

/**
 * Searches for a linearization of one key's operations. Returns undefined if there is one, else the longest valid
 * prefix. An open operation is one whose outcome is unknown.
 *
 * This is Wing and Gong's search with Lowe's memoization, and three sound pruning rules:
 * - A read that is valid now is taken now, without trying alternatives.
 * - An open operation is placed only directly before an operation that it affects.
 * - A search state is skipped if one with the same completed operations and model state, but fewer open operations
 *   used, was visited.
 */
export function searchLinearization<Op, Result, State>(
  operations: readonly Operation<Op, Result>[],
  model: Model<Op, Result, State>,
  maxSteps: number,
): SearchFailure<Op, Result, State> | undefined {
  const searchState = new SearchState(operations, model);
  /**
   * Invariant: `order[i]` is the choice taken at `stack[i]`, and `stack` has one more element, which is being explored.
   */
  const order: Choice<State>[] = [];
  const stack: Frame<State>[] = [searchState.frameAt(model.initial, undefined)];
  let furthest: SearchFailure<Op, Result, State> = { order: [], state: model.initial };
  const recordFailure = (state: State): void => {
    if (order.length <= furthest.order.length) return;
    furthest = { order: order.map((choice) => searchState.operationOf(choice)), state };
  };

  for (let frame = stack.at(-1); frame !== undefined; frame = stack.at(-1)) {
    if (searchState.isComplete) return undefined;
    if (frame.tried === frame.choices.length && !frame.hasOpen) searchState.addOpenChoices(frame);
    const choice = frame.choices[frame.tried++];
    if (choice === undefined) {
      recordFailure(frame.state);
      if (searchState.steps > maxSteps) return { ...furthest, gaveUpAfter: maxSteps };
      stack.pop();
      const last = order.pop();
      if (last !== undefined) searchState.undo(last);
      continue;
    }
    searchState.take(choice);
    if (searchState.isNew(choice.state)) {
      order.push(choice);
      stack.push(searchState.frameAt(choice.state, choice.isOpen ? frame : undefined));
    } else {
      searchState.undo(choice);
    }
  }
  return furthest;
}

/** Which operations the order under trial has used up, and what may come next. */
class SearchState<Op, Result, State> {
  readonly #model: Model<Op, Result, State>;
  readonly #completed: Operation<Op, Result>[];
  readonly #open: Operation<Op, Result>[];
  readonly #pending: Pending;
  readonly #visited: Visited;
  readonly #isUsed: boolean[];
  steps = 0;

  /**
   * `operations` must be in order of invocation, because the search for candidates stops at the first that is too late.
   */
  constructor(operations: readonly Operation<Op, Result>[], model: Model<Op, Result, State>) {
    this.#model = model;
    this.#completed = operations.filter(({ outcome }) => outcome.kind === "ok");
    this.#open = operations.filter(({ outcome }) => outcome.kind === "open");
    this.#pending = createPending(this.#completed);
    this.#visited = createVisited(this.#completed.length, this.#open.length);
    this.#isUsed = this.#open.map(() => false);
  }

  frameAt(state: State, withoutOpen: Frame<State>["withoutOpen"]): Frame<State> {
    const frame: Frame<State> = { state, withoutOpen, choices: [], tried: 0, hasOpen: false };
    for (const index of this.#pending.candidates()) {
      const operation = this.#completed[index] as Operation<Op, Result>;
      if (operation.outcome.kind !== "ok") continue;
      this.steps++;
      const step = this.#model.step(state, operation.op, operation.outcome);
      if (!step.ok || this.#isUnaffectedBy(withoutOpen, operation, step.state)) continue;
      const choice = { index, isOpen: false, state: step.state };
      if (this.#model.isReadOnly(operation.op, operation.outcome))
        return { ...frame, choices: [choice], hasOpen: true };
      frame.choices.push(choice);
    }
    return frame;
  }

  addOpenChoices(frame: Frame<State>): void {
    frame.hasOpen = true;
    const before = this.#pending.firstReturn();
    for (const [index, operation] of this.#open.entries()) {
      if (operation.invokedAt > before) break;
      if (this.#isUsed[index]) continue;
      this.steps++;
      const step = this.#model.step(frame.state, operation.op, undefined);
      if (!step.ok || this.#model.identify(step.state) === this.#model.identify(frame.state)) continue;
      if (this.#isUnaffectedBy(frame.withoutOpen, operation, step.state)) continue;
      frame.choices.push({ index, isOpen: true, state: step.state });
    }
  }

  take({ index, isOpen }: Choice<State>): void {
    if (isOpen) {
      this.#isUsed[index] = true;
      this.#visited.flipOpen(index);
    } else {
      this.#pending.remove(index);
      this.#visited.flipCompleted(index);
    }
  }

  undo({ index, isOpen }: Choice<State>): void {
    if (isOpen) {
      this.#isUsed[index] = false;
      this.#visited.flipOpen(index);
    } else {
      this.#pending.restore(index);
      this.#visited.flipCompleted(index);
    }
  }

  /** Whether all completed operations are in the order. */
  get isComplete(): boolean {
    return this.#pending.firstReturn() === Infinity;
  }

  /** Whether this search state has to be explored. Marks it as visited. */
  isNew(state: State): boolean {
    return this.#visited.remember(this.#model.identify(state));
  }

  operationOf({ index, isOpen }: Choice<State>): Operation<Op, Result> {
    return (isOpen ? this.#open : this.#completed)[index] as Operation<Op, Result>;
  }

  /** Whether `op` would be valid and reach the same state without the open operation before it. */
  #isUnaffectedBy(
    withoutOpen: Frame<State>["withoutOpen"],
    { op, outcome }: Operation<Op, Result>,
    after: State,
  ): boolean {
    if (withoutOpen === undefined) return false;
    this.steps++;
    const step = this.#model.step(withoutOpen.state, op, outcome.kind === "ok" ? outcome : undefined);
    return step.ok && this.#model.identify(step.state) === this.#model.identify(after);
  }
}
