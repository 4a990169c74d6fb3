/**
 * Starts a coordinator's conflicting attempts one after another, in arrival order. An attempt that waits here holds no
 * intent, so it delays nobody else. The queue only saves work: intents alone keep transactions apart.
 */
import { EMPTY_BYTES, toLatin1, type Scheduler, type TimerHandle } from "@rhea/common";
import type { KeyValue } from "@rhea/proto";
import { KeyQueue, type KeyMode, type KeyRequest } from "../region/transactions/key-queue.js";
import { checkOf, isWrite } from "../region/transactions/operations.js";

/** Half a client's default timeout, so that an overloaded queue does not serve only abandoned commands. */
export const MAX_WAIT_MS = 5_000;
/** An attempt that runs this long may be waiting for an unavailable region, which those behind it may not need. */
const STALL_MS = 500;

/** How a wait ends. `failedEntry`: the index of an operation whose check was seen to fail during the wait. */
export type WaitResult =
  | { readonly kind: "start" }
  | { readonly kind: "check failed"; readonly failedEntry: number }
  | { readonly kind: "timeout" };

export interface QueuedAttempt {
  /** Whether a conflicting attempt was ahead at its arrival. */
  readonly mustWait: boolean;
  readonly waitResult: Promise<WaitResult>;
  /** Lets the next attempts start. `failedEntry`: the operation whose check was seen to fail. Idempotent. */
  leave(failedEntry?: number): void;
}

interface Entry extends KeyRequest {
  readonly operations: readonly KeyValue[];
  /** The lowest key that it writes, or else its lowest key. */
  readonly firstKey: string;
  readonly arrival: number;
  readonly endWait: (waitResult: WaitResult) => void;
  /** The arrival number of the newest attempt when this one started; undefined while it waits. */
  startedAfter?: number;
  hasLeft?: true;
  timer?: TimerHandle;
}

export class AttemptQueue {
  readonly #scheduler: Scheduler;
  readonly #queue = new KeyQueue<Entry>();
  #arrivals = 0;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** `operations`: in key order. `mayWriteAll`: for a procedure, whose operations list no writes. */
  enter(operations: readonly KeyValue[], mayWriteAll: boolean): QueuedAttempt {
    const { promise: waitResult, resolve: endWait } = Promise.withResolvers<WaitResult>();
    const keys = modesOf(operations, mayWriteAll);
    const [firstKey = ""] = [...keys].find(([, mode]) => mode === "exclusive") ?? keys.keys();
    const entry: Entry = { operations, keys, firstKey, arrival: ++this.#arrivals, endWait };
    this.#queue.add(entry);
    const mustWait = this.#queue.isBlocked(entry);
    if (!mustWait) this.#start(entry);
    else entry.timer = this.#scheduler.setTimer(MAX_WAIT_MS, () => this.#refuse(entry, { kind: "timeout" }));
    const leave = (failedEntry?: number): void => {
      if (entry.hasLeft) return;
      const hasOvertaken = this.#queue.isBlocked(entry);
      const failed = failedEntry === undefined ? undefined : operations[failedEntry];
      if (failed !== undefined) this.#shareFailure(entry, failed);
      this.#remove(entry);
      if (hasOvertaken) this.#overtakeWith(firstKey);
    };
    return { mustWait, waitResult, leave };
  }

  #start(entry: Entry): void {
    if (entry.startedAfter !== undefined) return;
    entry.startedAfter = this.#arrivals;
    entry.timer?.cancel();
    entry.timer = this.#scheduler.setTimer(STALL_MS, () => this.#onStall(entry));
    entry.endWait({ kind: "start" });
  }

  /** Lets waiters overtake, but only one for each first key. More would just wait for each other's intents. */
  #onStall(entry: Entry): void {
    entry.timer = this.#scheduler.setTimer(STALL_MS, () => this.#onStall(entry));
    const waiters = [...entry.keys.keys()].flatMap((key) => this.#waitersOn(key));
    for (const key of new Set(waiters.map(({ firstKey }) => firstKey))) this.#overtakeWith(key);
  }

  #overtakeWith(key: string): void {
    const next = this.#queue.on(key).find(({ firstKey }) => firstKey === key);
    if (next !== undefined) this.#start(next);
  }

  /**
   * Fails the waiters that have the same check. It was false at some instant after the attempt started, which lies
   * within their calls only if they had arrived by then.
   */
  #shareFailure({ startedAfter = 0 }: Entry, failed: KeyValue): void {
    // From the back, so that removing one of them does not start the next.
    for (const waiter of this.#waitersOn(toLatin1(failed.key)).reverse()) {
      if (waiter.arrival > startedAfter) continue;
      const failedEntry = waiter.operations.findIndex((operation) => isSameCheck(operation, failed));
      if (failedEntry >= 0) this.#refuse(waiter, { kind: "check failed", failedEntry });
    }
  }

  #waitersOn(key: string): Entry[] {
    return this.#queue.on(key).filter(({ startedAfter }) => startedAfter === undefined);
  }

  #refuse(entry: Entry, waitResult: WaitResult): void {
    entry.endWait(waitResult);
    this.#remove(entry);
  }

  #remove(entry: Entry): void {
    entry.hasLeft = true;
    entry.timer?.cancel();
    for (const next of this.#queue.delete(entry)) this.#start(next);
  }
}

function modesOf(operations: readonly KeyValue[], mayWriteAll: boolean): Map<string, KeyMode> {
  const modes = new Map<string, KeyMode>(operations.map(({ key }) => [toLatin1(key), "shared"]));
  for (const entry of operations) if (mayWriteAll || isWrite(entry)) modes.set(toLatin1(entry.key), "exclusive");
  return modes;
}

function isSameCheck(a: KeyValue, b: KeyValue): boolean {
  return (
    Buffer.compare(a.key, b.key) === 0 &&
    checkOf(a).ops === checkOf(b).ops &&
    checkOf(a).ttlMs === checkOf(b).ttlMs &&
    a.revision === b.revision &&
    a.mustExist === b.mustExist &&
    (a.expect === null) === (b.expect === null) &&
    Buffer.compare(a.expect ?? EMPTY_BYTES, b.expect ?? EMPTY_BYTES) === 0
  );
}
