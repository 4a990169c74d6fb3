/**
 * Caches the changes found by the last index scan for an unsynced watcher, plus those applied since the scan began.
 * Without the latter, a watcher could never catch up under continuous writes. Another watcher of the same range can
 * reuse the cache.
 */
import { Queue } from "@rhea/common/admission";
import type { Change, KeyspaceState } from "../state/keyspace-state.js";
import { contains, type Span } from "../state/span.js";
import { STEP_KEYS, costOfKey, keyCounter, type Work } from "../work.js";
import { changesSince, since, type ChangeBatch } from "./events.js";

/** How many changes (of short keys) are recorded after the scan began. */
const FOLLOWED_KEYS = 32_768;

/** Only one `read` may run at a time. An abandoned `read` invalidates the cache. */
export class ChangeHistory {
  /** True while every applied entry is recorded. It never becomes true again, because the cache must have no gap. */
  #isFollowing = true;
  readonly #state: KeyspaceState;
  readonly #span: Span;
  readonly #from: number;
  /** All changes of the span from `#from` on. */
  #found: ChangeBatch | undefined;
  /** Entries with changes of any keys, up to the revision `#end`. The first may overlap what was found. */
  readonly #later = new Queue<readonly Change[]>();
  #end: number;
  #followedKeys = 0;

  /** Start the first `read` without yielding in between. */
  constructor(state: KeyspaceState, span: Span, from: number) {
    this.#state = state;
    this.#span = span;
    this.#from = from;
    this.#end = state.revision;
  }

  covers({ start, end }: Span, from: number): boolean {
    if (this.#found === undefined || from < this.#from || from > this.#end) return false;
    return start === this.#span.start && end === this.#span.end;
  }

  /** Call it with the changes of every applied entry, in order, while `state.revision` is still that of the entry. */
  follow(changes: readonly Change[]): void {
    this.#isFollowing &&= changes.every(({ key }) => (this.#followedKeys += costOfKey(key)) <= FOLLOWED_KEYS);
    if (!this.#isFollowing) return;
    this.#later.push(changes);
    this.#end = this.#state.revision;
  }

  /** As {@link changesSince}. */
  *read(from: number): Work<ChangeBatch> {
    const { changes, to } = this.#found ?? (yield* this.#scan());
    this.#found = undefined;
    const shouldYield = keyCounter(4 * STEP_KEYS);
    for (let entry; (entry = this.#later.shift()) !== undefined;) {
      for (const change of entry) {
        if (change.version.revision > to && contains(this.#span, change.key)) changes.push(change);
        if (shouldYield(change.key)) yield;
      }
    }
    this.#found = { changes, to: this.#end };
    return { changes: since(changes, from), to: this.#end };
  }

  *#scan(): Work<ChangeBatch> {
    const present = this.#end;
    const found = yield* changesSince(this.#state, this.#span, this.#from);
    if (found.to < present) {
      [this.#isFollowing, this.#end] = [false, found.to];
      this.#later.clear();
    }
    return found;
  }
}
