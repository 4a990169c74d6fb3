/**
 * Parked watch reads on a region's leader, like etcd's synced watchers. Invariant: each has seen every change in its
 * range up to the head.
 */
import { EMPTY_BYTES, RangeTree, fromLatin1, type Rng, type Scheduler, type TimerHandle } from "@rhea/common";
import { Read, ReadKind } from "@rhea/proto";
import { isBefore, type LogPosition } from "../../format/changes.js";
import type { Epoch } from "../../format/descriptor.js";
import type { ParkedRead, PendingRead, ReplySink } from "../reply-sink.js";
import { positionToWire, type Query } from "../../changelog/change-page.js";

const BLANK_READ = Read.decode(EMPTY_BYTES);
/** The estimated memory of a waiter, without its range's keys. */
const WAITER_BYTES = 1_024;

/** What the waits need of their region. */
interface Owner {
  readonly context: { readonly env: { readonly scheduler: Scheduler; readonly rng: Rng } };
  readonly descriptor: { readonly epoch: Epoch };
  readonly changes: { readonly head: LogPosition };
  readonly reads: { serveAgain(pending: PendingRead): void };
}

interface Waiter extends Query {
  readonly id: number;
  readonly parked: ParkedRead;
  readonly timer: TimerHandle;
}

export class WatchWaits {
  readonly #region: Owner;
  /** Undefined while nobody waits. */
  #waiters: RangeTree<Waiter> | undefined;

  constructor(region: Owner) {
    this.#region = region;
  }

  get count(): number {
    return this.#waiters?.size ?? 0;
  }

  /** Parks read `id`, which is synced. Returns false if its sink cannot park. Throws SERVER_BUSY. */
  add(query: Query, waitMs: number, id: number, sink: ReplySink): boolean {
    const parked = sink.park?.(id, WAITER_BYTES + query.start.length + query.end.length, () => this.#remove(waiter));
    if (parked === undefined) return false;
    const { scheduler, rng } = this.#region.context.env;
    const timer = scheduler.setTimer(waitMs, () => this.#sendProgress(waiter));
    const waiter: Waiter = { ...query, id, parked, timer };
    (this.#waiters ??= new RangeTree(rng)).add(waiter);
    return true;
  }

  /**
   * Called for every change that the region records. Those who wait for it are served in a later event-loop iteration,
   * as any other read. A sink that parks must have `whenReady`, or the read would run in the middle of this revision.
   */
  onChange(change: LogPosition): void {
    if (this.#waiters === undefined) return;
    for (const waiter of this.#waiters.holding(change.key)) {
      this.#remove(waiter);
      const { changes, descriptor, reads } = this.#region;
      const { id, start, end, withPrevious, maxBytes, history } = waiter;
      const { step, key } = isBefore(change, changes.head) ? change : changes.head;
      const read = {
        ...BLANK_READ,
        kind: ReadKind.READ_CHANGES,
        key: fromLatin1(start),
        endKey: fromLatin1(end),
        changes: { from: { step, history, key: fromLatin1(key) }, withPrevious, maxBytes, waitMs: 0 },
      };
      const sink = waiter.parked.resume(read);
      if (sink !== undefined) reads.serveAgain({ id, sink, read, epoch: descriptor.epoch });
    }
  }

  /** Makes all watchers poll again. Call it before any change that bypasses {@link WatchWaits.onChange}. */
  wakeAll(): void {
    for (const waiter of this.#waiters?.items() ?? []) this.#sendProgress(waiter);
  }

  #sendProgress(waiter: Waiter): void {
    this.#remove(waiter);
    waiter.parked.respond({ changes: { next: positionToWire(waiter, this.#region.changes.head) } });
  }

  #remove(waiter: Waiter): void {
    waiter.timer.cancel();
    this.#waiters?.delete(waiter);
    if (this.#waiters?.size === 0) this.#waiters = undefined;
  }
}
