/**
 * All watchers of one replica. The changes of an entry are handed out before the next entry is applied, in the same thread, so a watcher that is in step
 * has had everything up to `revision` whenever the hub is idle: progress cannot overtake an event.
 */
import type { Backlog } from "../replies/backlog.js";
import { readOnce } from "../replies/reply.js";
import type { Change, KeyspaceState } from "../state/keyspace-state.js";
import { contains, type Span } from "../state/span.js";
import type { KeyspaceShare } from "../turns.js";
import { STEP_KEYS, keyCounter, type Work } from "../work.js";
import { changesSince, pagesOf, tasteKey, type Page, type Taste } from "./events.js";

/** One stream, as its watchers see it. */
export interface Listener {
  /** Whether more events may be queued for it. */
  readonly hasRoom: boolean;
  deliver(watcher: Watcher, pages: readonly Page[]): void;
  /** The watcher's next revision is compacted: it has to be removed. */
  onCompacted(watcher: Watcher): void;
  /** Those of its watchers that are behind, the longest waiting first. The hub keeps it. */
  readonly behind: Set<Watcher>;
  /** The hub is idle, as the stream has asked to be told. */
  onIdle(): void;
}

export interface Watcher extends Taste {
  readonly span: Span;
  readonly listener: Listener;
  /** It gets no event below this revision. While it is behind, it has had all of those. */
  next: number;
  isRemoved: boolean;
}

/** Those with the same keys. */
interface Audience {
  readonly span: Span;
  readonly watchers: Set<Watcher>;
}

/** For so many watchers of the same keys, events of up to so many bytes are encoded once. */
const CROWD = { watchers: 4, bytes: 64 << 10 } as const;
/** The log waits while an entry's events are handed out. After so many bytes the other watchers fall behind. */
const ENTRY_BYTES = 4 << 20;
/** A response costs as much as so many bytes of events. */
const RESPONSE_BYTES = 2 << 10;
/** Memory of one keyspace's watchers on one store: a hundred thousand with short keys. */
const MAX_WEIGHT = 64 << 20;
const weightOf = ({ start, end }: Span): number => 512 + 2 * (start.length + end.length);
const nameOf = ({ start, end, isSingle }: Span): string => (isSingle ? start : `${start}\u0100${end}`);

interface Means {
  readonly state: KeyspaceState;
  readonly share: KeyspaceShare;
  readonly backlog: Backlog;
  readonly onError: (error: unknown) => void;
}

export class WatchHub {
  readonly #means: Means;
  readonly #ofKeys = new Map<string, Audience>();
  readonly #ofRanges = new Map<string, Audience>();
  /** Streams that have a watcher behind, and may have room. */
  readonly #lagging = new Set<Listener>();
  #awaitingIdle = new Set<Listener>();
  #weight = 0;
  #entryBytes = 0;
  #isBusy = false;
  #isCatchingUp = false;

  constructor(means: Means) {
    this.#means = means;
  }

  /** Whether those in step have had all events up to the state's revision. */
  get isIdle(): boolean {
    return !this.#isBusy;
  }

  takes(span: Span): boolean {
    return this.#weight + weightOf(span) <= MAX_WEIGHT;
  }

  add(watcher: Watcher): void {
    const { span } = watcher;
    const audiences = span.isSingle ? this.#ofKeys : this.#ofRanges;
    const audience = audiences.get(nameOf(span)) ?? { span, watchers: new Set() };
    audiences.set(nameOf(span), audience);
    audience.watchers.add(watcher);
    this.#weight += weightOf(span);
    if (watcher.next <= this.#means.state.revision) this.#leaveBehind(watcher);
  }

  remove(watcher: Watcher): void {
    const { span, listener } = watcher;
    const audiences = span.isSingle ? this.#ofKeys : this.#ofRanges;
    const watchers = audiences.get(nameOf(span))?.watchers;
    if (watchers?.delete(watcher) !== true) return;
    if (watchers.size === 0) audiences.delete(nameOf(span));
    watcher.isRemoved = true;
    listener.behind.delete(watcher);
    this.#weight -= weightOf(span);
  }

  /** Says that an entry is being applied. {@link WatchHub.handOut} has to follow. */
  beginEntry(): void {
    this.#isBusy = true;
    this.#entryBytes = 0;
  }

  whenIdle(listener: Listener): void {
    if (this.#isBusy) this.#awaitingIdle.add(listener);
    else listener.onIdle();
  }

  *handOut(changes: readonly Change[]): Work<void> {
    if (changes.length > 0 && this.#ofKeys.size > 0) yield* this.#toKeys(changes);
    if (changes.length > 0 && this.#ofRanges.size > 0) yield* this.#toRanges(changes);
    this.#isBusy = false;
    if (this.#awaitingIdle.size === 0) return;
    const listeners = this.#awaitingIdle;
    this.#awaitingIdle = new Set();
    for (const listener of listeners) {
      listener.onIdle();
      yield;
    }
  }

  /** Goes on with those who are behind: a stream, or the keyspace, has room again. */
  wake(listener?: Listener): void {
    if (listener !== undefined && listener.behind.size > 0) this.#lagging.add(listener);
    if (this.#isCatchingUp || this.#lagging.size === 0) return;
    this.#isCatchingUp = true;
    this.#means.share.perform(this.#catchUp(), this.#means.onError);
  }

  *#toKeys(changes: readonly Change[]): Work<void> {
    const byAudience = new Map<Audience, Change[]>();
    const endsStep = keyCounter();
    for (const change of changes) {
      if (endsStep(change.key)) yield;
      const audience = this.#ofKeys.get(change.key);
      if (audience === undefined) continue;
      if (byAudience.get(audience)?.push(change) === undefined) byAudience.set(audience, [change]);
    }
    for (const [audience, own] of byAudience) yield* this.#toAudience(audience, own);
  }

  *#toRanges(changes: readonly Change[]): Work<void> {
    const endsStep = keyCounter(4 * STEP_KEYS);
    for (const audience of this.#ofRanges.values()) {
      let own: Change[] | undefined;
      for (const change of changes) {
        if (contains(audience.span, change.key)) (own ??= []).push(change);
        if (endsStep(change.key)) yield;
      }
      if (own !== undefined) yield* this.#toAudience(audience, own);
    }
  }

  *#toAudience({ watchers }: Audience, changes: readonly Change[]): Work<void> {
    const [first, last] = [changes[0]?.version.revision ?? 0, changes.at(-1)?.version.revision ?? 0];
    const byTaste: (readonly Page[] | undefined)[] = [];
    for (const watcher of watchers) {
      yield;
      const { listener } = watcher;
      if (watcher.next > last || listener.behind.has(watcher)) continue;
      const hasRoom = this.#entryBytes < ENTRY_BYTES && listener.hasRoom && this.#means.backlog.hasRoom;
      if (watcher.next > first || !hasRoom) {
        watcher.next = Math.max(watcher.next, first);
        this.#leaveBehind(watcher);
        continue;
      }
      const pages = (byTaste[tasteKey(watcher)] ??= yield* this.#pagesFor(watchers.size, changes, watcher));
      for (const { events } of pages) this.#entryBytes += RESPONSE_BYTES + events.size;
      if (!watcher.isRemoved) listener.deliver(watcher, pages);
    }
  }

  *#pagesFor(watchers: number, changes: readonly Change[], taste: Taste): Work<readonly Page[]> {
    const pages = yield* pagesOf(changes, taste, 0);
    const [page] = pages;
    if (watchers < CROWD.watchers || page === undefined || pages.length > 1 || page.events.size > CROWD.bytes)
      return pages;
    // The same entry may have compacted them. That must end the calls, not the replica.
    if (changes.some(({ version, previous }) => version.isSwept || previous?.isSwept === true)) return pages;
    return [{ ...page, events: yield* readOnce(page.events, (version) => this.#means.state.read(version)) }];
  }

  #leaveBehind(watcher: Watcher): void {
    if (watcher.isRemoved) return;
    watcher.listener.behind.add(watcher);
    this.wake(watcher.listener);
  }

  /** One watcher at a time, the streams in turn. */
  *#catchUp(): Work<void> {
    try {
      for (const listener of this.#lagging) {
        if (!this.#means.backlog.hasRoom) return;
        this.#lagging.delete(listener);
        const [watcher] = listener.behind;
        if (watcher === undefined || !listener.hasRoom) continue;
        yield* this.#advance(watcher);
        if (listener.behind.size > 0) this.#lagging.add(listener);
        else this.whenIdle(listener);
        yield;
      }
    } finally {
      this.#isCatchingUp = false;
    }
  }

  *#advance(watcher: Watcher): Work<void> {
    const { state } = this.#means;
    const { listener, next } = watcher;
    const { compactedRevision } = state.record;
    if (next < Math.max(1, compactedRevision)) {
      listener.onCompacted(watcher);
      return;
    }
    const { changes, to } = yield* changesSince(state, watcher.span, next);
    const pages = yield* pagesOf(changes, watcher, compactedRevision);
    const isOvertaken = state.record.compactedRevision !== compactedRevision && state.record.compactedRevision >= next;
    if (watcher.isRemoved || isOvertaken) return;
    watcher.next = to + 1;
    listener.behind.delete(watcher);
    // What has come meanwhile was handed out without it.
    if (to < state.revision) listener.behind.add(watcher);
    listener.deliver(watcher, pages);
  }
}
