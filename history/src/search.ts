import type { Model } from "./model.js";
import { createPending, type Pending } from "./pending.js";
import type { Operation } from "./record.js";
import { createVisited, type Visited } from "./visited.js";

/** Where a search for a linearization ended without one. */
export interface DeadEnd<Op, Result, State> {
  /** The longest order found that fits all its answers. */
  readonly order: readonly Operation<Op, Result>[];
  /** The state after that order. */
  readonly state: State;
  /** Set when the search was given up after that many steps. */
  readonly gaveUpAfter?: number;
}

/** One operation that may come next, and what it would lead to. */
interface Choice<State> {
  readonly index: number;
  readonly isOpen: boolean;
  readonly state: State;
}

/** One place in the order under trial, and what may come next there. */
interface Frame<State> {
  readonly state: State;
  /** The state before the open operation just taken; undefined after a completed one. */
  readonly withoutOpen: { readonly state: State } | undefined;
  readonly choices: Choice<State>[];
  /** How many of `choices` have been tried. */
  tried: number;
  /** Whether `choices` has the open operations too: they are guesses, looked at last. */
  hasOpen: boolean;
}

/**
 * Looks for a linearization of one key's operations. Returns undefined when there is one, else where the search got furthest.
 *
 * Wing and Gong's search in Lowe's form (memory of situations), with cuts that lose nothing:
 * - a read that may come now comes now, and no other choice is looked at: any order of the rest works the same behind it;
 * - an open operation comes right before an operation that sees it: where the next one would be the same without, it is left out;
 * - a situation is not entered when one with the same completed operations and state, but fewer open ones used up, was.
 */
export function searchLinearization<Op, Result, State>(
  operations: readonly Operation<Op, Result>[],
  model: Model<Op, Result, State>,
  maxSteps: number,
): DeadEnd<Op, Result, State> | undefined {
  const searchState = new SearchState(operations, model);
  /** Invariant: `order[i]` is the choice taken at `places[i]`; one place more than choices taken, the last is being tried. */
  const order: Choice<State>[] = [];
  const stack: Frame<State>[] = [searchState.frameAt(model.initial, undefined)];
  let furthest: DeadEnd<Op, Result, State> = { order: [], state: model.initial };
  const noteDeadEnd = (state: State): void => {
    if (order.length <= furthest.order.length) return;
    furthest = { order: order.map((choice) => searchState.operationOf(choice)), state };
  };

  for (let frame = stack.at(-1); frame !== undefined; frame = stack.at(-1)) {
    if (searchState.isComplete) return undefined;
    if (frame.tried === frame.choices.length && !frame.hasOpen) searchState.addOpenChoices(frame);
    const choice = frame.choices[frame.tried++];
    if (choice === undefined) {
      noteDeadEnd(frame.state);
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

  /** Whether this situation, in this state, is worth entering; remembers it. */
  isNew(state: State): boolean {
    return this.#visited.remember(this.#model.identify(state));
  }

  operationOf({ index, isOpen }: Choice<State>): Operation<Op, Result> {
    return (isOpen ? this.#open : this.#completed)[index] as Operation<Op, Result>;
  }

  /** Whether `op` comes to the same end without the open operation before it. */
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
