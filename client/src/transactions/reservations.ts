/**
 * A transaction's reservations: its places in the queues that leaders keep in memory for contended keys, by which
 * conflicting transactions run oldest first. They only provide fairness. The commit's checks provide isolation, so
 * losing a reservation is harmless. A transaction has the same age on all keys and in all runs, so waits form no cycle.
 */
import { RheaError, fromLatin1, toLatin1, type Rng } from "@rhea/common";
import { RESERVATION_LIMITS, LIMITS, ReadKind, type KvResult } from "@rhea/proto";
import { readResult, send, type CallContext } from "../calls/call-context.js";
import { fanOut, type FanOutWork, type Piece } from "../calls/fan-out.js";
import type { CallOptions } from "../options.js";
import type { Deadline } from "./deadline.js";

/**
 * The maximum number of reserved keys, since each costs a request. A conflict on a further key replaces the last one.
 */
const MAX_KEYS = 16;
/** Outlasts a long poll for another of the transaction's keys. */
const MIN_LEASE_MS = 2 * RESERVATION_LIMITS.pollMs;
const RELEASE = { timeoutMs: 250 } as const;

/** Which of these keys (Latin-1) other transactions are queued for. This is a hint, so failures are ignored. */
export async function findReserved(ctx: CallContext, keys: readonly string[], options: CallOptions): Promise<string[]> {
  const reserved: string[] = [];
  const work: FanOutWork<Piece> = {
    name: "transaction",
    maxPieces: LIMITS.readKeys,
    read: (part) => ({
      kind: ReadKind.READ_RESERVED_KEYS,
      keys: part.map(({ start }) => fromLatin1(start)),
      stale: true,
    }),
    onResponse: (_, result) => void reserved.push(...readResult(result).entries.map(({ key }) => toLatin1(key))),
  };
  const pieces = keys.map((start) => ({ start }));
  await fanOut(ctx, pieces, work, options);
  return reserved;
}

export class Reservations {
  readonly #ctx: CallContext;
  readonly #rng: Rng;
  readonly #startedAt: number;
  #transactionId: Buffer | undefined;
  /** Whether each key (Latin-1) is reserved exclusively. */
  #held = new Map<string, boolean>();

  constructor(ctx: CallContext, rng: Rng) {
    this.#ctx = ctx;
    this.#rng = rng;
    this.#startedAt = Math.floor(ctx.clock.wallMs() + ctx.sender.sessions.clockErrorMs);
  }

  get keys(): string[] {
    return [...this.#held.keys()];
  }

  get hasExclusive(): boolean {
    return [...this.#held.values()].includes(true);
  }

  /**
   * Replaces the reservations, and waits until no older transaction is ahead on any key. `keys`: the most important
   * first. `runMs`: how long the last run took.
   */
  async acquire(
    keys: readonly string[],
    isWritten: (key: string) => boolean,
    runMs: number,
    deadline: Deadline,
  ): Promise<void> {
    const previous = this.#held;
    const wanted = [...new Set(keys)].slice(0, MAX_KEYS);
    const held = (this.#held = new Map(wanted.map((key) => [key, isWritten(key) || previous.get(key) === true])));
    await this.#release([...previous.keys()].filter((key) => !held.has(key)));
    const leaseMs = Math.min(Math.ceil(MIN_LEASE_MS + 2 * runMs), RESERVATION_LIMITS.leaseMs);
    const poll = (key: string) => this.#send(key, leaseMs, deadline.remaining()).catch(skipIfDenied);
    // Every round also renews the reservations that were granted.
    for (let isBehind = true; isBehind;)
      isBehind = (await deadline.race(() => Promise.all(wanted.map(async (key) => poll(key))))).includes(true);
  }

  /** Never rejects: a reservation that is not released expires. */
  release(): Promise<void> {
    const { keys } = this;
    this.#held.clear();
    return this.#release(keys);
  }

  async #release(keys: readonly string[]): Promise<void> {
    await Promise.allSettled(keys.map((key) => this.#send(key, 0, RELEASE)));
  }

  /**
   * Resolves with whether an older transaction is still ahead. A `leaseMs` of 0 releases the reservation. The read is
   * `stale` only to skip ReadIndex: it must still go to the leader, so the operation is not `isStale`.
   */
  #send(key: string, leaseMs: number, options: CallOptions): Promise<boolean> {
    const transactionId = (this.#transactionId ??= this.#rng.bytes(RESERVATION_LIMITS.idBytes));
    const reservation = { transactionId, startedAt: this.#startedAt, leaseMs, shared: this.#held.get(key) === false };
    const request = {
      name: "transaction",
      routeKey: key,
      read: { kind: ReadKind.READ_RESERVE, key: fromLatin1(key), reservation, stale: true },
      isLongPoll: leaseMs > 0,
      decode: (result: KvResult) => readResult(result).exists,
    };
    return send(this.#ctx, request, options);
  }
}

/** A user who may only read a key cannot make its writers wait. */
function skipIfDenied(error: unknown): boolean {
  if (RheaError.from(error).code === "PERMISSION_DENIED") return false;
  throw error;
}
