/**
 * The state needed to resume a Watch call on another replica: its watchers, their next revisions and the unanswered
 * requests. watch-call.ts does the I/O.
 */
import { fromLatin1, toLatin1 } from "@rhea/common";
import { Queue, type MemoryBudget, type TenantBudgets } from "@rhea/common/admission";
import {
  FilterType,
  type WatchCreateRequest,
  type WatchRequest,
  type WatchRequestInit,
  type WatchResponseInit,
} from "@rhea/proto/etcd";
import { IdMap } from "../id-map.js";
import { ERRORS } from "../status.js";
import { NO_WATCHER } from "../watch/stream.js";
import type { Head } from "./responses.js";

/** The limit on one call's unanswered requests at its replica. */
const MAX_IN_FLIGHT = 128;
const ENTRY_BYTES = 384;

/** A watcher, or the request for one. */
interface Creation extends Omit<WatchCreateRequest, "key" | "rangeEnd" | "keeping"> {
  readonly kind: "create";
  readonly key: string;
  readonly rangeEnd: string;
  /** The client has all its events below this revision. Undefined until the client is told that it exists. */
  next: number | undefined;
  /** Bookmarks, which the client never sees, have advanced `next` beyond the revision that it would resume from. */
  isAheadOfClient: boolean;
  isCancelled: boolean;
}

type Entry = Creation | { readonly kind: "cancel"; readonly watchId: bigint } | { readonly kind: "progress" };

const weightOf = (entry: Entry): number =>
  ENTRY_BYTES + (entry.kind === "create" ? entry.key.length + entry.rangeEnd.length : 0);

function entryOf({ createRequest, cancelRequest, progressRequest }: WatchRequest): Entry | undefined {
  if (createRequest !== null) return creationOf(createRequest);
  if (cancelRequest !== null) return { kind: "cancel", watchId: cancelRequest.watchId };
  return progressRequest === null ? undefined : { kind: "progress" };
}

/** Copies the request, so that its buffer can be freed. */
function creationOf(request: WatchCreateRequest): Creation {
  return {
    kind: "create",
    key: toLatin1(request.key),
    rangeEnd: toLatin1(request.rangeEnd),
    // The maximum int64 would round up and overflow when encoded again.
    startRevision: Math.max(-1, Math.min(request.startRevision, Number.MAX_SAFE_INTEGER)),
    filters: [FilterType.NOPUT, FilterType.NODELETE].filter((filter) => request.filters.includes(filter)),
    progressNotify: request.progressNotify,
    prevKv: request.prevKv,
    fragment: request.fragment,
    watchId: request.watchId,
    next: undefined,
    isAheadOfClient: false,
    isCancelled: false,
  };
}

function advance(watcher: Creation | undefined, revision: number, isBookmark = false): void {
  // Ignore 0: a watcher that starts at a negative revision must still be cancelled.
  if (revision <= 0 || watcher?.next === undefined || watcher.next > revision + 1) return;
  if (!isBookmark) watcher.isAheadOfClient = false;
  else if (watcher.next <= revision) watcher.isAheadOfClient = true;
  watcher.next = revision + 1;
}

/** An entry moves from `#unsent` over `#sent` to `#watchers`, and back to the start when its replica is lost. */
export class WatcherRegistry {
  readonly #unsent = new Queue<Entry>();
  /** Starts with a create request, since only those always get a response. */
  readonly #sent = new Queue<Entry>();
  /** The watchers on the current replica. */
  readonly #watchers = new IdMap<Creation>();
  readonly #budgets: TenantBudgets;
  /**
   * A create request's memory counts against `requests` until the watcher is confirmed, and then against `watchers`.
   */
  readonly #reservations: { readonly requests: MemoryBudget; readonly watchers: MemoryBudget };
  /** Unanswered progress requests. An upper bound, since a replica coalesces them. */
  #pendingProgress = 0;
  #nextId = 0n;
  #reportedRevision = 0;
  #keyspaceId: number | undefined;
  #lastHeader: Head["header"] = null;

  constructor(budgets: TenantBudgets) {
    this.#budgets = budgets;
    this.#reservations = { requests: budgets.requests.child(), watchers: budgets.watchers.child() };
  }

  get hasUnsent(): boolean {
    return this.#unsent.length > 0;
  }

  /** Whether any replica has responded. */
  get hasResponse(): boolean {
    return this.#keyspaceId !== undefined;
  }

  /** Takes a request of the client. Throws `tooManyRequests`. */
  add(request: WatchRequest): void {
    const entry = entryOf(request);
    if (entry === undefined) return;
    if (!this.#reservations.requests.tryReserve(weightOf(entry))) throw ERRORS.tooManyRequests;
    this.#unsent.push(entry);
  }

  /** Undefined if nothing is unsent, or too many requests are in flight. */
  nextRequest(torn: Head | undefined): WatchRequestInit | undefined {
    const entry = this.#sent.length < MAX_IN_FLIGHT ? this.#unsent.shift() : undefined;
    if (entry === undefined) return undefined;
    this.#sent.push(entry);
    this.#settle();
    if (entry.kind !== "create") return entry.kind === "cancel" ? { cancelRequest: entry } : { progressRequest: {} };
    const { key, rangeEnd, next } = entry;
    // Wire names: `keeping` is the resume state, `toldRevision` the highest reported revision, `lacksRoom` means over
    // budget, and `mendsTo` the revision to resend through.
    const resumeState =
      next === undefined
        ? {
            nextId: this.#nextId,
            toldRevision: this.#reportedRevision,
            lacksRoom: !this.#budgets.watchers.canReserve(weightOf(entry)),
          }
        : { resumesAt: next, mendsTo: torn?.header?.revision };
    return { createRequest: { ...entry, key: fromLatin1(key), rangeEnd: fromLatin1(rangeEnd), keeping: resumeState } };
  }

  /** Records a complete response, or its last fragment. Throws `replicaGone` if the client has to resume by itself. */
  onResponse(response: Head): void {
    const { header, watchId, created, canceled, isBookmark } = response;
    const { clusterId = 0, revision = 0 } = header ?? {};
    if ((this.#keyspaceId ??= clusterId) !== clusterId) throw ERRORS.replicaGone;
    this.#lastHeader = header;
    this.#reportedRevision = Math.max(this.#reportedRevision, revision);
    // A client may have chosen NO_WATCHER as the ID of a real watcher.
    const isProgress = watchId === NO_WATCHER && !this.#watchers.has(watchId);
    if (created) this.#onCreated(response, revision);
    else if (canceled) this.#remove(watchId);
    else if (isBookmark || isProgress) for (const one of this.#watchers.values()) advance(one, revision, isBookmark);
    else advance(this.#watchers.get(watchId), revision);
    if (isProgress && !created && !canceled) this.#pendingProgress--;
  }

  /**
   * Requeues everything after a replica is lost: the watchers (a partly sent response's first), their cancel and
   * progress requests, then the rest.
   */
  rewind(torn: Head | undefined): void {
    const first = torn && this.#watchers.get(torn.watchId);
    const watchers = [...this.#watchers.values()].filter((one) => one !== first);
    if (first !== undefined) watchers.unshift(first);
    const again = watchers.filter((one) => one.isCancelled).map(({ watchId }): Entry => ({ kind: "cancel", watchId }));
    if (this.#pendingProgress > 0) again.push({ kind: "progress" });
    this.#reservations.requests.reserve(ENTRY_BYTES * again.length);
    for (const watcher of watchers) watcher.isCancelled = false;
    this.#pendingProgress = 0;
    this.#watchers.clear();
    for (const entries of [this.#sent.takeAll(), again, watchers]) this.#unsent.putBack(entries);
  }

  /**
   * Progress notifications for the watchers that are further than their client knows. Only `close` may follow.
   * The others get none: older Go clients resume at a notification's revision, and would get its events twice.
   */
  *finalProgress(): Iterable<WatchResponseInit> {
    for (const entry of [...this.#watchers.values(), ...this.#sent.takeAll(), ...this.#unsent.takeAll()]) {
      if (entry.kind !== "create" || entry.next === undefined || !entry.isAheadOfClient) continue;
      // Clients apply a notification for NO_WATCHER to all their watchers.
      if (entry.watchId !== NO_WATCHER)
        yield { header: { ...this.#lastHeader, revision: entry.next - 1 }, watchId: entry.watchId };
    }
  }

  close(): void {
    for (const entries of [this.#unsent, this.#sent, this.#watchers]) entries.clear();
    for (const reservation of Object.values(this.#reservations)) reservation.release();
  }

  #onCreated({ watchId, canceled, isBookmark }: Head, revision: number): void {
    const entry = this.#sent.shift();
    // The replica has refused a watcher that the client has.
    if (entry?.kind !== "create" || isBookmark !== (entry.next !== undefined)) throw ERRORS.replicaGone;
    if (!isBookmark) this.#reservations.requests.release(weightOf(entry));
    if (!isBookmark && !canceled) {
      this.#reservations.watchers.reserve(weightOf(entry));
      if (entry.watchId === 0n) this.#nextId = watchId + 1n;
      entry.watchId = watchId;
      entry.next = entry.startRevision === 0 ? revision + 1 : entry.startRevision;
    }
    if (!canceled) this.#watchers.set(watchId, entry);
    this.#settle();
  }

  /**
   * Retires the cancel and progress requests that no unanswered create precedes. The replica applies them to exactly
   * the watchers known here.
   */
  #settle(): void {
    for (let entry; (entry = this.#sent.first) !== undefined && entry.kind !== "create"; this.#sent.shift()) {
      this.#reservations.requests.release(weightOf(entry));
      const watcher = entry.kind === "cancel" ? this.#watchers.get(entry.watchId) : undefined;
      if (watcher !== undefined) watcher.isCancelled = true;
      if (entry.kind === "progress" && this.#watchers.size > 0) this.#pendingProgress++;
    }
  }

  #remove(watchId: bigint): void {
    const watcher = this.#watchers.get(watchId);
    if (watcher !== undefined) this.#reservations.watchers.release(weightOf(watcher));
    this.#watchers.delete(watchId);
  }
}
