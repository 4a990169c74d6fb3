/**
 * Defers one group's application callbacks until the Ready cycle has submitted its log writes, so that they never run
 * inside the core.
 */
import { RheaError } from "@rhea/common";
import type { StateMachine } from "../api.js";

/** Callbacks run in the order in which they were added. */
export class CallbackQueue {
  readonly #stateMachine: StateMachine;
  #waiting: ((stateMachine: StateMachine) => void)[] = [];
  #dropped: { readonly context: unknown; readonly error: RheaError }[] = [];

  constructor(stateMachine: StateMachine) {
    this.#stateMachine = stateMachine;
  }

  add(callback: (stateMachine: StateMachine) => void): void {
    this.#waiting.push(callback);
  }

  addDropped(context: unknown, error: RheaError): void {
    this.#dropped.push({ context, error });
  }

  /** Discards the queued callbacks. Those for dropped proposals stay, because their callers wait for an outcome. */
  clear(): void {
    this.#waiting = [];
  }

  /** Runs the queued callbacks, except those for dropped proposals. Stops at the first exception and returns it. */
  flush(groupId: number): RheaError | undefined {
    if (this.#waiting.length === 0) return undefined;
    const callbacks = this.#waiting;
    this.#waiting = [];
    try {
      for (const callback of callbacks) callback(this.#stateMachine);
      return undefined;
    } catch (error) {
      const { code, message } = RheaError.from(error);
      const what = `group ${groupId}: the state machine failed at a change of leadership`;
      return new RheaError(code, `${what}: ${message}`, { cause: error });
    }
  }

  /**
   * Calls `onDropped` for each dropped proposal. Unlike `flush`, it catches nothing, so an exception in a Ready cycle
   * stops the whole host.
   */
  flushDropped(): void {
    if (this.#dropped.length === 0) return;
    const dropped = this.#dropped;
    this.#dropped = [];
    for (const { context, error } of dropped) this.#stateMachine.onDropped?.(context, error);
  }
}
