/**
 * Client sessions for exactly-once writes (raft thesis, section 6.3): which commands a region has applied, and their
 * results while a retry is possible. This is replicated state, so changing any constant here needs a new feature level.
 *
 * Invariant: an applied command is in its client's session, is below that session's floor, or was issued before its
 * user's watermark. Only these comparisons decide, so clock errors cannot apply a command twice.
 *
 * For example, for one client:
 *
 *     command                                      lookup        session afterwards
 *     seq 1, lowestOutstanding 1, issuedAt 100     new           floor 1, results {1}
 *     a retry of seq 1                             duplicate     unchanged; the cached result is returned
 *     seq 2, lowestOutstanding 2, issuedAt 130     new           floor 2, results {2}
 *     a delayed copy of seq 1                      acknowledged  unchanged
 *     (the idle session expires)                                 none; the user's watermark is 131
 *     a retry of seq 2                             expired       none; the outcome is reported as unknown
 */
import { toLatin1 } from "@rhea/common";
import { rulesAt } from "@rhea/proto";
import { RESULT_HEAD_BYTES, emptySession, encodeSession, type SessionRecord } from "../format/session-record.js";

/** Size limits for one cached result and for one session. Results without a value are always cached. */
export const LARGEST_RESULT_BYTES = 256 << 10;
const CLIENT_BYTES = 4 << 20;
const PLAIN_RESULT_BYTES = 32;
/** Above this size, the heaviest user's oldest sessions are evicted until 1/64 is free. */
const TABLE_BYTES = 16 << 20;
/** The estimated memory overhead of a session and of each cached result. */
const SESSION_BYTES = 512;
const RESULT_BYTES = 64;
/** A session earns this multiple of each result's size as rewrite credit. Not replicated. */
const CREDIT_TIMES = 8;
/** Sessions evicted per entry, at most. */
const MAX_EVICTIONS = 2_000;
/**
 * Commands dated this late do not raise the watermark, which would reject all others. Only earlier versions accepted
 * them.
 */
const MAX_ISSUED_AT = 2 ** 52;
/** Legacy entries drop a client's oldest results above this total size. */
const OLD_CLIENT_BYTES = 16 << 20;
const OLD_SMALL_RESULT_BYTES = 1_024;
/**
 * Each user's watermark is stored like a session, so that it is included in splits, snapshots and digests: under the
 * user's number in digits, which is shorter than a client's id.
 */
const CLIENT_ID_BYTES = 16;

/** Whether a record under this id is a session, and no watermark. */
export const isClientId = (id: string): boolean => id.length >= CLIENT_ID_BYTES;

/** The result of looking a command up in the table. */
export type SessionLookup =
  | { readonly kind: "new" }
  /** Already applied. `result` is the original result, in Latin-1. */
  | { readonly kind: "duplicate"; readonly result: string }
  /** Applied before, but its result was too large for the table. */
  | { readonly kind: "applied" }
  /** Below the floor: its client has said that it needs no response. */
  | { readonly kind: "acknowledged" }
  /**
   * Another part of the same list was applied, or the whole of it: a merged table cannot tell (`region-sessions.ts`).
   */
  | { readonly kind: "divided" }
  /** Its idempotency key belongs to another request (`idempotency-keys.ts`). */
  | { readonly kind: "reused" }
  /** Issued before the watermark: whether it was applied is unknown. */
  | { readonly kind: "expired" };

interface Session extends SessionRecord {
  resultBytes: number;
  /** Bytes of its results that may still be stored again for free. Not replicated. */
  credit: number;
}

/** The part of a command that identifies it. */
export interface CommandIdentity {
  readonly clientId: Uint8Array;
  readonly seq: number;
  readonly lowestOutstanding: number;
  readonly issuedAt: number;
}

/** A command's metadata in its raft entry. */
export interface Origin {
  readonly featureLevel: number;
  /** 0: an administrator. */
  readonly user: number;
}

/** How the table of clients and that of idempotency keys differ. */
export interface TablePolicy {
  /** "oldest issued" keeps the watermark lowest, for commands whose time of issue cannot be corrected. */
  readonly evicts: "least recently used" | "oldest issued";
  /** Rewrite credit that a session earns per command. Not replicated. */
  readonly creditBytes: number;
}

const OF_CLIENTS: TablePolicy = { evicts: "least recently used", creditBytes: 2 << 10 };

const NEW: SessionLookup = { kind: "new" };

/** Sessions of one key range. */
export class SessionTable {
  /** Bytes of results that were stored again beyond their sessions' credit (`rewrite-budget.ts`). Not replicated. */
  excessRewriteBytes = 0;
  /** Set whenever a watermark takes the place of a session, and cleared by its reader. Not replicated. */
  hasForgotten = false;
  /** Least recently used first, provided that `#isInOrder` is true. */
  #sessions = new Map<string, Session>();
  #isInOrder = true;
  /**
   * Each user's watermark, in `oldestIssuedAt`. The record of user 0 applies to all users. The first entry with
   * users creates it, and its `usedAt`, that entry's timestamp, counts as the last use of older sessions.
   */
  readonly #watermarks = new Map<number, SessionRecord>();
  readonly #bytesByUser = new Map<number, number>();
  /** Invariant: the highest `lruRank` of all sessions, 0 without any. */
  #lastUse = 0;
  #bytes = 0;
  /** Clients whose record changed or went since {@link SessionTable.takeDirty}. */
  #dirty = new Set<string>();

  readonly #policy: TablePolicy;

  constructor(policy = OF_CLIENTS) {
    this.#policy = policy;
  }

  get size(): number {
    return this.#sessions.size;
  }

  /** The table's estimated memory. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The user's watermark: a time above the `issuedAt` of every command in the user's evicted sessions. */
  watermark(user: number): number {
    return Math.max(this.#watermarks.get(0)?.oldestIssuedAt ?? 0, this.#watermarks.get(user)?.oldestIssuedAt ?? 0);
  }

  /** Region time since which the oldest session has not been used; Infinity without any. */
  get idleSince(): number {
    if (this.size === 0) return Infinity;
    const [oldest] = this.#inOrder().values();
    return Math.max(oldest?.usedAt ?? 0, this.#watermarks.get(0)?.usedAt ?? 0);
  }

  /** Whether applying the command would rewrite more cached result bytes than its session has credit for. */
  wouldExceedCredit({ clientId, lowestOutstanding }: CommandIdentity): boolean {
    const session = this.#sessions.get(idOf(clientId));
    if (session === undefined) return false;
    let left = session.credit + this.#policy.creditBytes;
    for (const [seq, result] of session.results)
      if (seq >= lowestOutstanding && (left -= RESULT_HEAD_BYTES + (result?.length ?? 0)) < 0) return true;
    return false;
  }

  /** Checks a command before it is applied. */
  lookup(command: CommandIdentity, user = 0): SessionLookup {
    const session = this.#sessions.get(idOf(command.clientId));
    if (session === undefined) return command.issuedAt < this.watermark(user) ? { kind: "expired" } : NEW;
    if (command.seq < session.floor) return { kind: "acknowledged" };
    if (!session.results.has(command.seq)) {
      // The watermark at a session's creation says nothing of what another user may have sent under the same id.
      const oldest = Math.max(session.oldestIssuedAt, session.user === user ? 0 : this.watermark(user));
      return command.issuedAt < oldest ? { kind: "expired" } : NEW;
    }
    const result = session.results.get(command.seq);
    return result === undefined ? { kind: "applied" } : { kind: "duplicate", result };
  }

  /**
   * Remembers an applied command and forgets what its client has acknowledged with it. Returns whether the result is
   * kept too. `timestamp`: region time at its entry.
   */
  record(command: CommandIdentity, result: Uint8Array, { featureLevel, user }: Origin, timestamp: number): boolean {
    const { boundsSessions, keepsSmallResults } = rulesAt(featureLevel);
    const isBounded = (boundsSessions ? this.#watermarkRecord(0, timestamp) : this.#watermarks.get(0)) !== undefined;
    const clientId = idOf(command.clientId);
    const session =
      this.#sessions.get(clientId) ??
      this.#add(clientId, { ...emptySession(), oldestIssuedAt: this.watermark(user), user: isBounded ? user : 0 });
    if (session.user !== 0 && session.user !== user) this.#changeUser(session, user, timestamp);
    const before = weightOf(session);
    raiseFloor(session, command.lowestOutstanding);
    const wasDirty = this.#dirty.has(clientId);
    const credit = session.credit + this.#policy.creditBytes - (wasDirty ? 0 : storedBytes(session));
    if (credit < 0) this.excessRewriteBytes -= credit;
    session.newestIssuedAt = Math.max(session.newestIssuedAt, command.issuedAt);
    // An idempotency key's record is replaced as its request proceeds.
    session.resultBytes -= session.results.get(command.seq)?.length ?? 0;
    const freeBytes = Math.min(LARGEST_RESULT_BYTES, CLIENT_BYTES - session.resultBytes);
    const isCached = !isBounded || result.length <= Math.max(PLAIN_RESULT_BYTES, freeBytes);
    session.results.set(command.seq, isCached ? toLatin1(result) : undefined);
    if (isCached) session.resultBytes += result.length;
    const earned = Math.max(0, credit) + (isCached ? CREDIT_TIMES * result.length : 0);
    session.credit = Math.min(earned, CREDIT_TIMES * storedBytes(session));
    if (session.resultBytes > OLD_CLIENT_BYTES)
      dropOldestResults(session, keepsSmallResults ? OLD_SMALL_RESULT_BYTES : 0);
    this.#count(session, weightOf(session) - before);
    if (!wasDirty) this.#dirty.add(clientId);
    if (!isBounded) return isCached;
    this.#use(clientId, session, timestamp);
    if (this.#bytes > TABLE_BYTES) this.#evict(timestamp);
    return isCached;
  }

  /**
   * Evicts the sessions that have been idle for `idleMs` at region time `timestamp`, oldest first and at most
   * MAX_EVICTIONS. A session with a command issued at or after `issuedBefore` is kept for another period: its client's
   * clock is ahead, and the resulting watermark would reject clients with correct clocks.
   */
  expire(idleMs: number, timestamp: number, issuedBefore = Infinity): void {
    const { usedAt: beganAt } = this.#watermarkRecord(0, timestamp);
    let left = Math.min(MAX_EVICTIONS, this.size);
    for (const [clientId, session] of this.#inOrder()) {
      if (left-- === 0 || Math.max(session.usedAt, beganAt) > timestamp - idleMs) break;
      this.#dirty.add(clientId);
      if (session.newestIssuedAt < issuedBefore) this.#drop(clientId, session, timestamp);
      else this.#use(clientId, session, timestamp);
    }
    if (this.size === 0) this.#lastUse = 0;
  }

  /**
   * Returns an encoder for each changed record by client ID, or undefined for a deleted record. Encoders capture the
   * current state. Large records are encoded lazily, so that the caller can spread the work over event-loop iterations:
   * a few tiny commands can change megabytes.
   */
  takeDirty(): Map<string, (() => Buffer) | undefined> {
    const records = new Map<string, (() => Buffer) | undefined>();
    for (const id of this.#dirty) {
      const record = id.length < CLIENT_ID_BYTES ? this.#watermarks.get(Number(id)) : this.#sessions.get(id);
      records.set(id, record && freeze(record));
    }
    this.#dirty = new Set();
    return records;
  }

  /** Loads a stored record. */
  load(id: string, record: SessionRecord): void {
    if (id.length < CLIENT_ID_BYTES) this.#watermarks.set(Number(id), { ...record });
    else this.#add(id, { ...record, results: new Map(record.results) });
    this.#isInOrder = false;
  }

  /** All that is stored of the table, by id. Not to be changed. */
  records(): ReadonlyMap<string, SessionRecord> {
    return new Map([...this.#watermarks, ...this.#sessions].map(([id, record]) => [String(id), record]));
  }

  /** The sessions, least recently used first. */
  byUse(): [id: string, session: Readonly<Session>][] {
    return [...this.#inOrder()];
  }

  /** Keeps only the fact that the command was applied. */
  dropResult(clientId: string, seq: number): void {
    const session = this.#sessions.get(clientId);
    const bytes = session?.results.get(seq)?.length;
    if (session === undefined || bytes === undefined) return;
    session.results.set(seq, undefined);
    session.resultBytes -= bytes;
    this.#count(session, -bytes);
    this.#dirty.add(clientId);
  }

  /** Raises its user's watermark instead. Call it only before {@link SessionTable.copy}, which recounts the ranks. */
  dropSession(clientId: string, timestamp: number): void {
    const session = this.#sessions.get(clientId);
    if (session !== undefined) this.#drop(clientId, session, timestamp);
  }

  /** Raises the watermark of all users to `issuedAt`. */
  refuseBefore(issuedAt: number, timestamp: number): void {
    const head = this.#watermarkRecord(0, timestamp);
    if (issuedAt <= head.oldestIssuedAt) return;
    head.oldestIssuedAt = issuedAt;
    this.hasForgotten = true;
    this.#dirty.add("0");
  }

  /** A copy for a child region; every record of it still has to be stored. */
  copy(policy = this.#policy): SessionTable {
    const table = new SessionTable(policy);
    for (const [id, record] of this.records()) {
      table.load(id, record);
      table.#dirty.add(id);
    }
    return table;
  }

  #watermarkRecord(user: number, timestamp: number): SessionRecord {
    let head = this.#watermarks.get(user);
    if (head !== undefined) return head;
    this.#watermarks.set(user, (head = { ...emptySession(), usedAt: timestamp, lruRank: 1, user }));
    this.#dirty.add(String(user));
    if (user === 0) this.#isInOrder = false;
    return head;
  }

  #add(clientId: string, record: SessionRecord): Session {
    const session = { ...record, resultBytes: 0, credit: 0 };
    for (const result of record.results.values()) session.resultBytes += result?.length ?? 0;
    this.#sessions.set(clientId, session);
    this.#count(session, weightOf(session));
    this.#lastUse = Math.max(this.#lastUse, session.lruRank);
    return session;
  }

  #count({ user }: Session, bytes: number): void {
    this.#bytes += bytes;
    this.#bytesByUser.set(user, (this.#bytesByUser.get(user) ?? 0) + bytes);
  }

  #use(clientId: string, session: Session, timestamp: number): void {
    session.usedAt = timestamp;
    if (session.lruRank !== 0 && session.lruRank === this.#lastUse) return;
    session.lruRank = ++this.#lastUse;
    this.#sessions.delete(clientId);
    this.#sessions.set(clientId, session);
  }

  /**
   * The sessions in LRU order, which must be the same whether a replica loaded them from disk or applied their
   * commands.
   */
  #inOrder(): Map<string, Session> {
    if (this.#isInOrder) return this.#sessions;
    this.#isInOrder = true;
    const sorted = [...this.#sessions].sort((a, b) => a[1].lruRank - b[1].lruRank || (a[0] < b[0] ? -1 : 1));
    return (this.#sessions = new Map(sorted));
  }

  /** Evicts the heaviest user's oldest sessions. In LRU order, it spares the most recently used one. */
  #evict(timestamp: number): void {
    const [heaviest] = [...this.#bytesByUser].sort((a, b) => b[1] - a[1] || a[0] - b[0]);
    let left = MAX_EVICTIONS;
    const isLru = this.#policy.evicts === "least recently used";
    const byUse = this.#inOrder();
    const sessions = isLru ? byUse : [...byUse].sort((a, b) => a[1].newestIssuedAt - b[1].newestIssuedAt);
    for (const [clientId, session] of sessions) {
      if (session.user !== heaviest?.[0]) continue;
      if (left-- === 0 || (isLru && session.lruRank === this.#lastUse) || this.#bytes <= (TABLE_BYTES * 63) / 64) break;
      this.#drop(clientId, session, timestamp);
    }
    if (!isLru) this.#lastUse = [...byUse.values()].at(-1)?.lruRank ?? 0;
  }

  /** Reassigns a session whose client now presents another user's certificate. */
  #changeUser(session: Session, user: number, timestamp: number): void {
    this.#takeFromUser(session, timestamp);
    session.user = user;
    session.oldestIssuedAt = Math.max(session.oldestIssuedAt, this.watermark(user));
    this.#count(session, weightOf(session));
  }

  #drop(clientId: string, session: Session, timestamp: number): void {
    this.#takeFromUser(session, timestamp);
    this.#sessions.delete(clientId);
    this.#dirty.add(clientId);
  }

  #takeFromUser(session: Session, timestamp: number): void {
    const head = this.#watermarkRecord(session.user, timestamp);
    if (session.newestIssuedAt < MAX_ISSUED_AT)
      head.oldestIssuedAt = Math.max(head.oldestIssuedAt, session.newestIssuedAt + 1);
    this.hasForgotten = true;
    this.#count(session, -weightOf(session));
    this.#dirty.add(String(session.user));
  }
}

/**
 * Caches the last client ID as a string. Consecutive commands are usually from one client, so this saves converting and
 * hashing it.
 */
let lastId = "";

function idOf(clientId: Uint8Array): string {
  let isSame = clientId.length === lastId.length;
  for (let i = 0; isSame && i < clientId.length; i++) isSame = clientId[i] === lastId.charCodeAt(i);
  return isSame ? lastId : (lastId = toLatin1(clientId));
}

/** The estimated memory of a session. */
export const weightOf = (session: Pick<Session, "results" | "resultBytes">): number =>
  SESSION_BYTES + RESULT_BYTES * session.results.size + session.resultBytes;

const storedBytes = (session: Session): number => RESULT_HEAD_BYTES * session.results.size + session.resultBytes;

function freeze(record: SessionRecord & { readonly resultBytes?: number }): () => Buffer {
  if ((record.resultBytes ?? 0) > PLAIN_RESULT_BYTES * record.results.size) {
    const copy = { ...record, results: new Map(record.results) };
    return () => encodeSession(copy);
  }
  const bytes = encodeSession(record);
  return () => bytes;
}

function raiseFloor(session: Session, floor: number): void {
  if (floor <= session.floor) return;
  const gap = floor - session.floor;
  if (gap <= session.results.size) {
    // Count an offset rather than the seq: from 2^53 on, adding 1 changes nothing and the loop would never end.
    for (let i = 0; i < gap; i++) forget(session, session.floor + i);
  } else {
    for (const seq of session.results.keys()) if (seq < floor) forget(session, seq);
  }
  session.floor = floor;
}

function forget(session: Session, seq: number): void {
  session.resultBytes -= session.results.get(seq)?.length ?? 0;
  session.results.delete(seq);
}

function dropOldestResults(session: Session, minBytes: number): void {
  for (const [seq, result] of session.results) {
    if (session.resultBytes <= OLD_CLIENT_BYTES) return;
    if (result === undefined || result.length < minBytes) continue;
    session.resultBytes -= result.length;
    session.results.set(seq, undefined);
  }
}
