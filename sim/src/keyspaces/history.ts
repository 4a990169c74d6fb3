/** The history of requests, responses and watch events under one keyspace name. */
import type { Change, Keys, Request, Response } from "./model.js";

/** A moment in the order of a name's history: which of its keyspaces, from 0, and which revision of that. */
export interface Mark {
  readonly life: number;
  readonly revision: number;
}

export interface SentRequest {
  readonly request: Request;
  /** The latest revision that any client had observed when it was sent. */
  readonly floor: Mark;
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

export interface LeaseNotes {
  readonly ttlMs: number;
  /** When the last grant or renewal that succeeded was sent, and the revision of its answer. */
  renewedMs: number;
  aliveAt: number;
  mayBeRevoked: boolean;
  /** The revision of the answer to its revocation. */
  revokedAt?: number;
}

/** The recorded history of one keyspace. */
export class Notes {
  readonly life: number;
  /** By revision: when any client first observed it, or a later one. */
  readonly heardMs: number[] = [];
  /** The complete event log, recorded by a watcher that compaction never overtakes. */
  readonly eventLog: Change[] = [];
  readonly answers: CompletedRequest[] = [];
  readonly observations: Observation[] = [];
  readonly leases = new Map<number, LeaseNotes>();
  /** The highest compaction that was sent, and that was acknowledged. */
  readonly compacted = { asked: 0, sure: 0 };
  isDeleted = false;

  constructor(life: number) {
    this.life = life;
  }

  get newest(): number {
    return this.heardMs.length - 1;
  }

  get loggedRevision(): number {
    return this.eventLog.at(-1)?.kv.modRevision ?? 1;
  }
}

export class KeyspaceHistory {
  readonly name: string;
  /** By id, oldest first. */
  readonly lives = new Map<number, Notes>();
  /** Requests that may have been applied, once, at any time after they were sent. */
  readonly unsure: SentRequest[] = [];
  /** From when its deletion was asked for until its next creation was acknowledged. */
  readonly absence = { fromMs: Infinity, toMs: Infinity };
  /** Its first keyspace will be deleted and followed by another. */
  readonly isReborn: boolean;

  constructor(name: string, isReborn = false) {
    this.name = name;
    this.isReborn = isReborn;
  }

  get latest(): Notes {
    return [...this.lives.values()].at(-1) ?? new Notes(0);
  }

  get floor(): Mark {
    const { life, newest, isDeleted } = this.latest;
    return isDeleted ? { life: life + 1, revision: 0 } : { life, revision: newest };
  }

  /** Takes in a header. Whichever replica it is from, its revision is committed. */
  hear(id: number, revision: number, nowMs: number): Notes {
    const notes = this.lives.get(id) ?? new Notes(this.lives.size);
    this.lives.set(id, notes);
    while (notes.newest < revision) notes.heardMs.push(nowMs);
    return notes;
  }
}

export const isBefore = (a: Mark, b: Mark): boolean => (a.life === b.life ? a.revision < b.revision : a.life < b.life);

/** Stores' clocks drift, and are ahead while they work. */
const LEASE_RATIO = 0.95;

export const mayHaveEnded = ({ mayBeRevoked, renewedMs, ttlMs }: LeaseNotes, atMs: number): boolean =>
  mayBeRevoked || atMs >= renewedMs + LEASE_RATIO * ttlMs;
