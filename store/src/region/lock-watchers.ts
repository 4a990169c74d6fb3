/** The reads on a region's leader that wait for a lock to change hands. They take no place in its queue. */
import type { Scheduler } from "@rhea/common";
import { LIMITS, LOCK_LIMITS, decodeLock, type LockWait } from "@rhea/proto";
import { valueIn } from "../format/value-envelope.js";
import type { ReplySink } from "./reply-sink.js";

/** The next read returns the holder, so it is checked against the grants and the leadership of that moment. */
const ASK_AGAIN = { more: true } as const;

interface Owner {
  readonly context: { readonly env: { readonly scheduler: Scheduler } };
}

interface Watcher {
  /** Of the holder that it knows; 0: none. */
  readonly fencingToken: number;
  readonly wake: () => void;
}

export class LockWatchers {
  readonly #region: Owner;
  /** By engine key. Undefined while there are none, which keeps the check on each write cheap. */
  #byKey: Map<string, Set<Watcher>> | undefined;

  constructor(region: Owner) {
    this.#region = region;
  }

  /** Parks read `id` on the lock at an engine key. Throws SERVER_BUSY. */
  add(key: string, { fencingToken, waitMs }: Omit<LockWait, "waitedMs">, id: number, sink: ReplySink): void {
    if (sink.park === undefined) {
      sink.read(id, ASK_AGAIN);
      return;
    }
    const watchers = this.#byKey?.get(key) ?? new Set<Watcher>();
    const leave = (): void => {
      timer.cancel();
      watchers.delete(watcher);
      if (watchers.size === 0) this.#byKey?.delete(key);
      if (this.#byKey?.size === 0) this.#byKey = undefined;
    };
    const { respond } = sink.park(id, LIMITS.keyBytes, leave);
    const wake = (): void => {
      leave();
      respond(ASK_AGAIN);
    };
    const timer = this.#region.context.env.scheduler.setTimer(Math.min(waitMs, LOCK_LIMITS.waitMs), wake);
    const watcher: Watcher = { fencingToken, wake };
    (this.#byKey ??= new Map()).set(key, watchers.add(watcher));
  }

  /** Called for every row that the region writes or deletes. A renewal wakes nobody. */
  onWrite(key: string, envelope: Buffer | undefined): void {
    const watchers = this.#byKey?.get(key);
    if (watchers === undefined) return;
    const current = envelope === undefined ? 0 : decodeLock(valueIn(envelope)).fencingToken;
    for (const { fencingToken, wake } of watchers) if (fencingToken !== current) wake();
  }

  wakeAll(): void {
    for (const watchers of this.#byKey?.values() ?? []) for (const { wake } of watchers) wake();
  }
}
