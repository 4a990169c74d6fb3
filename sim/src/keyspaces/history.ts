/** The history of requests, responses and watch events under one keyspace name. */
import type { Change, Keys, Request, Response } from "./model.js";

/**
 * A position in a keyspace name's history: the incarnation (from 0, incremented when it is recreated) and a revision of
 * it.
 */
export interface HistoryPosition {
  readonly incarnation: number;
  readonly revision: number;
}

export interface SentRequest {
  readonly request: Request;
  /**
   * The latest revision that any client had observed when it was sent. A linearizable request must not see an earlier
   * state.
   */
  readonly floor: HistoryPosition;
}

export interface CompletedRequest extends SentRequest {
  readonly revision: number;
  readonly response: Response;
}

/** A watch's claim that these are all changes of its keys in a range of revisions, inclusive. */
export interface Observation extends Keys {
  readonly from: number;
  readonly to: number;
  readonly changes: readonly Change[];
}

export interface LeaseRecord {
  readonly ttlMs: number;
  /** When the last grant or renewal that succeeded was sent, and the revision of its answer. */
  renewedMs: number;
  aliveAt: number;
  mayBeRevoked: boolean;
  /** The revision of the answer to its revocation. */
  revokedAt?: number;
}

/** The recorded history of one keyspace, from its creation to its deletion. */
export class IncarnationHistory {
  readonly incarnation: number;
  /** By revision: when any client first observed it, or a later one. */
  readonly observedMs: number[] = [];
  /** The complete event log, recorded by a watcher that compaction never overtakes. */
  readonly eventLog: Change[] = [];
  readonly completedRequests: CompletedRequest[] = [];
  readonly observations: Observation[] = [];
  readonly leases = new Map<number, LeaseRecord>();
  /** The highest compaction that was sent, and that was acknowledged. */
  readonly compacted = { asked: 0, acknowledged: 0 };
  /** The revision at which it was created, once its recorder knows. It is above those of its predecessor. */
  firstRevision = 1;
  isDeleted = false;

  constructor(incarnation: number) {
    this.incarnation = incarnation;
  }

  get newest(): number {
    return this.observedMs.length - 1;
  }

  get loggedRevision(): number {
    return this.eventLog.at(-1)?.kv.modRevision ?? this.firstRevision;
  }
}

export class KeyspaceHistory {
  readonly name: string;
  /** By id, oldest first. */
  readonly incarnations = new Map<number, IncarnationHistory>();
  /** Requests that may have been applied, once, at any time after they were sent. */
  readonly indeterminate: SentRequest[] = [];
  /** From when its deletion was asked for until its next creation was acknowledged. */
  readonly absence = { fromMs: Infinity, toMs: Infinity };
  /** Its first keyspace will be deleted and followed by another. */
  readonly isRecreated: boolean;

  constructor(name: string, isRecreated = false) {
    this.name = name;
    this.isRecreated = isRecreated;
  }

  get latest(): IncarnationHistory {
    return [...this.incarnations.values()].at(-1) ?? new IncarnationHistory(0);
  }

  get floor(): HistoryPosition {
    const { incarnation, newest, isDeleted } = this.latest;
    return isDeleted ? { incarnation: incarnation + 1, revision: 0 } : { incarnation, revision: newest };
  }

  /**
   * Records a response header. Whichever replica it is from, its revision is committed. `id` is the keyspace's id,
   * which headers carry as `clusterId`. Incarnations are numbered in the order of their first observation, so each
   * creation must be recorded too.
   */
  observe(id: number, revision: number, nowMs: number): IncarnationHistory {
    const recorded = this.incarnations.getOrInsertComputed(id, () => new IncarnationHistory(this.incarnations.size));
    while (recorded.newest < revision) recorded.observedMs.push(nowMs);
    return recorded;
  }
}

export const isBefore = (a: HistoryPosition, b: HistoryPosition): boolean =>
  a.incarnation === b.incarnation ? a.revision < b.revision : a.incarnation < b.incarnation;

/** A lease must last this share of its TTL. The rest allows for stores' clocks, which drift and can run ahead. */
const LEASE_RATIO = 0.95;

export const mayHaveEnded = ({ mayBeRevoked, renewedMs, ttlMs }: LeaseRecord, atMs: number): boolean =>
  mayBeRevoked || atMs >= renewedMs + LEASE_RATIO * ttlMs;
