/**
 * Dispatches events to all watchers of one replica. As in etcd, a watcher is synced, and receives new changes, or
 * unsynced, and catches up from the index. Apply never waits: each dispatch round takes what was applied during the
 * previous one. Progress reports the last finished round, so it cannot overtake an event.
 */
import { createHash } from "node:crypto";
import { RangeTree } from "@rhea/common";
import type { Tenant } from "@rhea/common/admission";
import type { Group, Host } from "../host.js";
import type { Backlog } from "../replies/backlog.js";
import { readOnce } from "../replies/reply.js";
import type { Change, KeyspaceState } from "../state/keyspace-state.js";
import { contains, type Span } from "../state/span.js";
import { prefetchBatches } from "../state/version-prefetcher.js";
import { ERRORS } from "../status.js";
import { STEP_KEYS, runWhile, keyCounter, perform, type Work } from "../work.js";
import { pagesOf, since, filterKey, type Page, type WatchFilter } from "./events.js";
import { ChangeHistory } from "./change-history.js";

/** One stream, as its watchers see it. */
export interface Listener {
  /** Whether more events may be queued for it. */
  readonly hasCapacity: boolean;
  deliver(watcher: Watcher, pages: readonly Page[]): void;
  /** The watcher's next revision is compacted: it has to be removed. */
  onCompacted(watcher: Watcher): void;
  /** Its unsynced watchers, longest waiting first. Maintained by the hub. */
  readonly unsynced: Set<Watcher>;
  /**
   * Synced watchers have received all events up to this revision. Return true to be called again after the next round.
   */
  onProgress(revision: number): boolean;
}

export interface Watcher extends WatchFilter {
  readonly span: Span;
  readonly listener: Listener;
  /** The lowest revision that it may still receive. An unsynced watcher has received all events below it. */
  next: number;
  /**
   * After a failover, the client has part of a response that ends at this revision. Those events must be resent byte
   * for byte, with `prev_kv`.
   */
  readonly resendThrough: number;
  isRemoved: boolean;
  /** Cached by the hub, so that closing a stream does not have to hash the keys of all its watchers. */
  group?: WatcherGroup;
}

/** The watchers of one key or range. */
interface WatcherGroup extends Span {
  readonly name: string;
  readonly watchers: Set<Watcher>;
}

/**
 * With this many watchers in a group, events are encoded once, if they are within `bytes` or take no more memory that
 * way.
 */
const SHARED_ENCODING = { watchers: 4, bytes: 64 << 10 } as const;
/** If more changes wait for a round, they are dropped and all watchers become unsynced. */
const WAITING_CHANGES = 32_768;
/** The same limit for the size of their keys, which are unaccounted for once compacted. */
const WAITING_KEYS_HEAP_RATIO = 1 / 32;
/** Extra consecutive catch-up batches for a watcher that lacks only the changes applied during its last batch. */
const EXTRA_BATCHES = 4;
/** After this many entries without an event, watchers are not worth the messages that speed up their replica. */
const UNWATCHED_ENTRIES = 16;
const weightOf = ({ start, end }: Span): number => 768 + 2 * (start.length + end.length);
/**
 * V8 hashes a string of over 16,383 characters by its length alone, and in many versions a number by its value. A
 * caller could make all names in a Map collide.
 */
function hashable(name: string): string {
  if (name.length <= 16) return `\u0102${name}`;
  return name.length < 4_096 ? name : `\u0101${createHash("sha256").update(name).digest("base64")}`;
}
const nameOf = ({ start, end, isSingle }: Span): string => hashable(isSingle ? start : `${start}\u0100${end}`);

interface Dependencies {
  readonly host: Pick<Host, "rng" | "heapLimitBytes">;
  readonly state: KeyspaceState;
  readonly tenant: Tenant;
  readonly backlog: Backlog;
  readonly group: Pick<Group, "noteRead" | "setWatched">;
  readonly onError: (error: unknown) => void;
}

/** Changes waiting for synced watchers. It exists only while there are watchers, so it never outlives its keyspace. */
class DispatchQueue {
  /** The changes above `begun`, by entry. Empty if there were too many. */
  entries: (readonly Change[])[] = [];
  changeCount = 0;
  keyBytes = 0;
  /** The newest revision that was applied, that a dispatch round has begun with, and that a round has finished. */
  applied: number;
  begun: number;
  ended: number;
  isRunning = false;
  /** The cache for unsynced watchers. */
  history: ChangeHistory | undefined;
  readonly awaitingProgress = new Set<Listener>();

  constructor(revision: number) {
    this.applied = this.begun = this.ended = revision;
  }
}

export class WatchHub {
  readonly #deps: Dependencies;
  readonly #ofKeys = new Map<string, WatcherGroup>();
  readonly #ofRanges = new Map<string, WatcherGroup>();
  /** Invariant: holds the values of `#ofRanges`. */
  readonly #rangeTree: RangeTree<WatcherGroup>;
  /** Streams with an unsynced watcher that may be able to take events. */
  readonly #lagging = new Set<Listener>();
  #queue: DispatchQueue | undefined;
  #isCatchingUp = false;
  #entriesWithoutEvent = 0;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#rangeTree = new RangeTree(deps.host.rng);
  }

  /** Whether synced watchers have received the events of all entries. */
  get isIdle(): boolean {
    return this.#queue?.isRunning !== true;
  }

  canAdd(span: Span): boolean {
    return this.#deps.tenant.budgets.watchers.canReserve(weightOf(span));
  }

  add(watcher: Watcher): void {
    const { span } = watcher;
    const groups = span.isSingle ? this.#ofKeys : this.#ofRanges;
    const name = nameOf(span);
    const group = (watcher.group = groups.get(name) ?? { ...span, name, watchers: new Set() });
    groups.set(name, group);
    if (!span.isSingle && group.watchers.size === 0) this.#rangeTree.add(group);
    group.watchers.add(watcher);
    this.#deps.tenant.budgets.watchers.reserve(weightOf(span));
    this.#queue ??= new DispatchQueue(this.#deps.state.revision);
    this.#markUnsynced(watcher);
    this.#noteWatched();
  }

  #noteWatched(): void {
    this.#entriesWithoutEvent = 0;
    this.#deps.group.setWatched(true);
  }

  remove(watcher: Watcher): void {
    const { span, listener, group } = watcher;
    if (group?.watchers.delete(watcher) !== true) return;
    if (group.watchers.size === 0) {
      (span.isSingle ? this.#ofKeys : this.#ofRanges).delete(group.name);
      this.#rangeTree.delete(group);
    }
    watcher.isRemoved = true;
    listener.unsynced.delete(watcher);
    if (listener.unsynced.size === 0) this.#lagging.delete(listener);
    this.#deps.tenant.budgets.watchers.release(weightOf(span));
    if (this.#ofKeys.size + this.#ofRanges.size > 0) return;
    this.#queue = undefined;
    this.#deps.group.setWatched(false);
  }

  /** Its stream has ended. */
  forget(listener: Listener): void {
    this.#queue?.awaitingProgress.delete(listener);
  }

  /** Synced watchers have received all events up to this revision. */
  get progress(): number {
    return this.#queue?.ended ?? 0;
  }

  notifyProgress(listener: Listener): void {
    if (listener.onProgress(this.progress)) this.#queue?.awaitingProgress.add(listener);
  }

  /**
   * Queues the changes of an applied entry for dispatch. Call it before the next entry begins, because it takes
   * `state.revision` as the revision of this one.
   */
  publish(changes: readonly Change[]): void {
    const { host, state, tenant, onError } = this.#deps;
    const queue = this.#queue;
    if (queue === undefined || changes.length === 0) return;
    if (++this.#entriesWithoutEvent === UNWATCHED_ENTRIES) this.#deps.group.setWatched(false);
    for (const { key } of changes) queue.keyBytes += key.length;
    if (queue.changeCount > WAITING_CHANGES || queue.keyBytes > WAITING_KEYS_HEAP_RATIO * host.heapLimitBytes)
      queue.entries = [];
    else queue.entries.push(changes);
    queue.changeCount += changes.length;
    queue.applied = state.revision;
    queue.history?.follow(changes);
    if (queue.isRunning) return;
    queue.isRunning = true;
    perform(tenant, this.#rounds(queue), onError, { queue: "bulk", isWanted: () => this.#queue === queue });
  }

  /** Frees the catch-up cache, whose memory is unaccounted for. */
  clearIdleHistory(): void {
    if (this.#queue !== undefined && !this.#isCatchingUp) this.#queue.history = undefined;
  }

  /** Resumes catch-up, after backpressure on a stream or the keyspace has ended. */
  wake(listener?: Listener): void {
    if (listener !== undefined && listener.unsynced.size > 0) this.#lagging.add(listener);
    if (this.#isCatchingUp || this.#lagging.size === 0) return;
    this.#isCatchingUp = true;
    perform(this.#deps.tenant, this.#catchUp(), this.#deps.onError, { queue: "bulk" });
  }

  /** An exception here ends all watchers, and with them the feed. */
  *#rounds(queue: DispatchQueue): Work<void> {
    while (queue.changeCount > 0) {
      const changes = queue.entries.length === 1 ? (queue.entries[0] ?? []) : queue.entries.flat();
      [queue.entries, queue.changeCount, queue.keyBytes, queue.begun] = [[], 0, 0, queue.applied];
      if (changes.length === 0) yield* this.#markAllUnsynced(queue.ended + 1);
      if (this.#ofKeys.size > 0) yield* this.#toKeys(changes);
      if (this.#ofRanges.size > 0) yield* this.#toRanges(changes);
      queue.ended = queue.begun;
      for (const listener of [...queue.awaitingProgress]) {
        queue.awaitingProgress.delete(listener);
        this.notifyProgress(listener);
        yield;
      }
    }
    queue.isRunning = false;
  }

  *#markAllUnsynced(from: number): Work<void> {
    for (const groups of [this.#ofKeys, this.#ofRanges]) {
      for (const { watchers } of groups.values()) {
        for (const watcher of watchers) {
          yield;
          this.#markUnsynced(watcher, from);
        }
      }
    }
  }

  *#toKeys(changes: readonly Change[]): Work<void> {
    const byGroup = new Map<WatcherGroup, Change[]>();
    const shouldYield = keyCounter();
    for (const change of changes) {
      if (shouldYield(change.key)) yield;
      const group = this.#ofKeys.get(hashable(change.key));
      if (group === undefined) continue;
      if (byGroup.get(group)?.push(change) === undefined) byGroup.set(group, [change]);
    }
    for (const [group, own] of byGroup) yield* this.#toGroup(group, own);
  }

  *#toRanges(changes: readonly Change[]): Work<void> {
    const shouldYield = keyCounter(4 * STEP_KEYS);
    const affected = new Set<WatcherGroup>();
    for (const { key } of changes) {
      if (shouldYield(key)) yield;
      for (const group of this.#rangeTree.holding(key)) {
        affected.add(group);
        if (shouldYield(key)) yield;
      }
    }
    // The changes are listed for one range at a time, because overlapping ranges would multiply their memory.
    for (const group of affected) {
      let own: Change[] | undefined;
      for (const change of changes) {
        if (contains(group, change.key)) (own ??= []).push(change);
        if (shouldYield(change.key)) yield;
      }
      if (own !== undefined) yield* this.#toGroup(group, own);
    }
  }

  *#toGroup({ watchers }: WatcherGroup, changes: readonly Change[]): Work<void> {
    const [first, last] = [changes[0]?.version.revision ?? 0, changes.at(-1)?.version.revision ?? 0];
    if (watchers.size > 0) this.#noteWatched();
    const byFilter: (readonly Page[] | undefined)[] = [];
    for (const watcher of watchers) {
      yield;
      const { listener } = watcher;
      if (watcher.next > last || listener.unsynced.has(watcher)) continue;
      if (!listener.hasCapacity || !this.#deps.backlog.hasCapacity) {
        this.#markUnsynced(watcher, first);
        continue;
      }
      // In a huge round, keep the responses for only one filter at a time.
      if (changes.length > WAITING_CHANGES && byFilter[filterKey(watcher)] === undefined) byFilter.length = 0;
      const pages =
        watcher.next > first
          ? yield* pagesOf(since(changes, watcher.next), watcher, 0, this.#deps.host)
          : (byFilter[filterKey(watcher)] ??= yield* this.#pagesFor(watchers.size, changes, watcher));
      if (pages[0]?.isRead === true) this.#deps.group.noteRead(pages[0].events.size);
      // Until the round ends, progress would name a revision below these events.
      watcher.next = Math.max(watcher.next, (pages.at(-1)?.revision ?? 0) + 1);
      if (!watcher.isRemoved) listener.deliver(watcher, pages);
    }
  }

  *#pagesFor(watchers: number, changes: readonly Change[], filter: WatchFilter): Work<readonly Page[]> {
    const pages = yield* pagesOf(changes, filter, 0, this.#deps.host);
    const [page] = pages;
    if (watchers < SHARED_ENCODING.watchers || page === undefined || pages.length > 1) return pages;
    if (page.events.size > Math.max(SHARED_ENCODING.bytes, page.events.weight)) return pages;
    for (const batch of prefetchBatches(page.events.versions())) {
      // Each stream waits for cold rows itself, so that the round continues for other watchers.
      if (this.#deps.state.prefetcher.load(batch) !== undefined) return pages;
      yield;
    }
    try {
      const events = yield* readOnce(page.events, (version) => this.#deps.state.read(version));
      return [{ ...page, events, isRead: true }];
    } catch (error) {
      // Each stream cancels its own watcher when it finds the values gone.
      if (error === ERRORS.compactedDuringRead) return pages;
      throw error;
    }
  }

  /** `from`: the first revision that the watcher, if it was synced, has not received. */
  #markUnsynced(watcher: Watcher, from = watcher.next): void {
    if (watcher.isRemoved || watcher.listener.unsynced.has(watcher) || watcher.next > this.#deps.state.revision) return;
    watcher.next = Math.max(watcher.next, from);
    watcher.listener.unsynced.add(watcher);
    this.wake(watcher.listener);
  }

  /** Serves one unsynced watcher at a time, round-robin over the streams. */
  *#catchUp(): Work<void> {
    try {
      for (const listener of this.#lagging) {
        if (!this.#deps.backlog.hasCapacity) return;
        this.#lagging.delete(listener);
        const [watcher] = listener.unsynced;
        if (watcher === undefined || !listener.hasCapacity) continue;
        yield* this.#advance(watcher);
        for (let left = EXTRA_BATCHES; left > 0 && this.#canContinue(watcher); left--) yield* this.#advance(watcher);
        if (listener.unsynced.size > 0) this.#lagging.add(listener);
        else this.notifyProgress(listener);
        yield;
      }
    } finally {
      this.#isCatchingUp = false;
    }
  }

  #canContinue(watcher: Watcher): boolean {
    const [{ listener, span, next }, history] = [watcher, this.#queue?.history];
    const hasCapacity = listener.hasCapacity && this.#deps.backlog.hasCapacity;
    return hasCapacity && listener.unsynced.has(watcher) && history?.covers(span, next) === true;
  }

  #historyFor({ span, next }: Watcher): ChangeHistory {
    const queue = this.#queue;
    const history =
      queue?.history?.covers(span, next) === true ? queue.history : new ChangeHistory(this.#deps.state, span, next);
    if (queue !== undefined) queue.history = history;
    return history;
  }

  *#advance(watcher: Watcher): Work<void> {
    const { state } = this.#deps;
    const { listener, next } = watcher;
    const { compactedRevision } = state.record;
    const lacksPrevious = watcher.wantsPrevious && next === compactedRevision;
    if (next < Math.max(1, compactedRevision) || (lacksPrevious && next <= watcher.resendThrough)) {
      listener.onCompacted(watcher);
      return;
    }
    const isNeeded = () =>
      !watcher.isRemoved && state.record.compactedRevision <= Math.max(compactedRevision, next - 1);
    const found = yield* runWhile(isNeeded, this.#historyFor(watcher).read(next));
    if (found === undefined) return;
    const { changes, to } = found;
    const pages = yield* runWhile(isNeeded, pagesOf(changes, watcher, compactedRevision, this.#deps.host));
    if (pages === undefined) return;
    watcher.next = to + 1;
    listener.unsynced.delete(watcher);
    // A round that has already begun may have skipped this watcher.
    if (to < (this.#queue?.begun ?? 0)) listener.unsynced.add(watcher);
    listener.deliver(watcher, pages);
  }
}
