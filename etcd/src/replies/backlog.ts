/** What one keyspace's callers have not read yet on this store. Above a bound, lists and watches wait, and callers who read nothing lose their calls. */
import { deferred, type Deferred } from "@rhea/common";
import { Queue, type MemoryBudget } from "@rhea/common/admission";

/** Memory of all waiting answers. Beyond their budget, large answers are refused: those to writes cannot wait. */
const WEIGHT = { soft: 32 << 20, small: 4 << 10 } as const;
/** Lists that choose their keys at the same time. */
const LISTS = 4;
const STALLED_MS = 5_000;

/** A call with answers that wait. */
export interface Waiting {
  /** Whether any bytes have left since the last question. */
  hasMoved(): boolean;
  giveUp(): void;
}

export class Backlog {
  /** Told when there is room again. */
  onRoom: () => void = () => undefined;
  readonly #waiting = new Set<Waiting>();
  readonly #line = new Queue<Deferred>();
  #lists = 0;
  #lookedMs = 0;
  /** As of its own last change, so that room never comes back untold. */
  #hasRoom = true;
  readonly #budget: MemoryBudget;

  constructor(budget: MemoryBudget) {
    this.#budget = budget.child();
  }

  get hasRoom(): boolean {
    return this.#hasRoom;
  }

  /** False: it is not taken. */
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

  /** Undefined, or resolved, when the caller may choose the keys of a list. It must call {@link Backlog.endList} then. */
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
