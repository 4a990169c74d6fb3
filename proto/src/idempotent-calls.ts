/** What a client offers the gateway besides its public calls (docs/internals/idempotency-keys.md). */

/** The property under which a client has these calls, and under which a write's options have its key. */
export const IDEMPOTENCY = Symbol("idempotency");

/** The exact length of a request's fingerprint. It is part of what regions store. */
export const FINGERPRINT_BYTES = 8;

/** Identifies a write in place of its client's session, so that any client of the same user can repeat it. */
export interface IdempotencyKey {
  /** 16 bytes, uniformly random. */
  readonly id: Buffer;
  /** Unix ms; the same for every use of `id`. */
  readonly issuedAt: number;
  /** A hash of the request. */
  readonly fingerprint: Buffer;
  /** A failed condition is not recorded, because the request will try again. */
  readonly isProvisional?: boolean;
  /** Called before a conditional write settles with a recorded result. */
  readonly onRepeat?: () => void;
}

/**
 * Taken by `putEntry`, `delete`, `deleteRange`, `renew`, `getSequence`, `resetSequence`, `renewLock`, `releaseLock`,
 * `breakLock` and a transaction's `commit`. Use a key for one of these calls, after {@link IdempotentCalls.claim}.
 */
export interface IdempotentOptions {
  readonly timeoutMs?: number | undefined;
  readonly [IDEMPOTENCY]?: IdempotencyKey | undefined;
}

export interface IdempotentLockOptions {
  readonly leaseMs: number;
  readonly waitMs: number;
  readonly context: Buffer | undefined;
  /** Ends the wait with CANCELLED. */
  readonly signal: AbortSignal | undefined;
}

/** Without a handle, another acquirer holds the lock, and the token is its. */
export type IdempotentLockResult =
  | { readonly handle: string; readonly fencingToken: number; readonly remainingMs: number }
  | { readonly handle?: undefined; readonly fencingToken: number };

/**  Calls reject with IDEMPOTENCY_KEY_REUSED and IDEMPOTENCY_KEY_EXPIRED. */
export interface IdempotentCalls {
  /** Binds the key to its fingerprint in the whole cluster.  */
  claim(key: IdempotencyKey): Promise<void>;
  /** Acquires a lock for a detached holder. `remainingMs` is current, also for a repeat. */
  lock(key: IdempotencyKey, target: Uint8Array, options: IdempotentLockOptions): Promise<IdempotentLockResult>;
}

export function idempotentCallsOf(client: object): IdempotentCalls {
  if (!(IDEMPOTENCY in client)) throw new Error("idempotency keys need a client from createClient");
  return client[IDEMPOTENCY] as IdempotentCalls;
}
