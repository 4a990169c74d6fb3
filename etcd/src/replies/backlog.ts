/**
 * Accounts for one keyspace's unsent responses on this store. Above a limit, range reads and watches wait, and calls whose clients do not read are
 * aborted.
 */
import { deferred, type Deferred } from "@rhea/common";
import { Queue, type MemoryBudget } from "@rhea/common/admission";

/** Estimated memory. Above `soft`, reads wait. Writes cannot, so once the budget is exhausted, responses larger than `small` fail. */
const WEIGHT = { soft: 32 << 20, small: 4 << 10 } as const;
/** Large range reads that may run concurrently. */
const LISTS = 4;
const STALLED_MS = 5_000;

/** A call with queued responses. */
export interface Waiting {
  /** Whether any bytes were sent since the last check. */
  hasMoved(): boolean;
  giveUp(): void;
}

export class Backlog {
  /** Called when the backlog falls below its limit. */
  onRoom: () => void = () => undefined;
  readonly #waiting = new Set<Waiting>();
  readonly #line = new Queue<Deferred>();
  #lists = 0;
  #lookedMs = 0;
  /** Cached at each change, so that it never becomes true without the callback. */
  #hasRoom = true;
  readonly #budget: MemoryBudget;

  constructor(budget: MemoryBudget) {
    this.#budget = budget.child();
  }

  get hasRoom(): boolean {
    return this.#hasRoom;
  }

  /** Reserves memory for a response. Returns false if the response is rejected. */
  add(call: Waiting, weight: number): boolean {
    if (!this.#budget.canReserve(0) && weight > WEIGHT.small) return false;
    this.#budget.reserve(weight);
    this.#hasRoom &&= this.#isBelowSoftLimit();
    this.#waiting.add(call);
    return true;
  }

  remove(call: Waiting, weight: number, isEmpty: boolean): void {
    const hadRoom = this.#hasRoom;
    this.#budget.release(weight);
    this.#hasRoom = this.#isBelowSoftLimit();
    if (isEmpty) this.#waiting.delete(call);
    if (hadRoom || !this.hasRoom) return;
    this.#letIn();
    this.onRoom();
  }

  /** Acquires a slot for a large range read, and returns a promise if it must wait. Release it with {@link Backlog.endList}. */
  beginList(): Promise<void> | undefined {
    if (this.#line.length === 0 && this.#lists < LISTS && this.hasRoom) {
      this.#lists++;
      return undefined;
    }
    const turn = deferred();
    this.#line.push(turn);
    return turn.promise;
  }

  endList(): void {
    this.#lists--;
    this.#letIn();
  }

  tick(nowMs: number): void {
    if (this.#waiting.size === 0 || nowMs - this.#lookedMs < STALLED_MS) return;
    this.#lookedMs = nowMs;
    const stalled = [...this.#waiting].filter((call) => !call.hasMoved());
    for (const call of stalled) if (!this.hasRoom) call.giveUp();
  }

  /** Lists and watches leave half of the budget to writes. */
  #isBelowSoftLimit(): boolean {
    const { usedBytes } = this.#budget;
    return usedBytes < WEIGHT.soft && this.#budget.canReserve(usedBytes);
  }

  #letIn(): void {
    for (; this.#lists < LISTS && this.hasRoom && this.#line.length > 0; this.#lists++) this.#line.shift()?.resolve();
  }
}
