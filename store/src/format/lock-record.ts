/**
 * The value of a lock's row (docs/internals/expiry-and-locks.md): `version u8 | claim f64 | fencing token f64 | endsAt
 * f64 | acquirer | context`, little-endian. The row's envelope has the checksum. Each replica encodes it at apply, and
 * replica comparisons hash it, so any change to the bytes needs a feature level.
 */
import { RheaError } from "@rhea/common";
import { LOCK_LIMITS, type LockOwnerInit } from "@rhea/proto";

const VERSION = 1;
const CLAIM_AT = 1;
const TOKEN_AT = 9;
const ENDS_AT = 17;
const ACQUIRER_AT = 25;
const CONTEXT_AT = ACQUIRER_AT + LOCK_LIMITS.acquirerBytes;

export interface LockRecord {
  /** The holder's secret ID, of exactly `LOCK_LIMITS.acquirerBytes`. */
  readonly acquirer: Uint8Array;
  /** Which of the acquirer's requests was granted. */
  readonly claim: number;
  /** The region's revision at the grant, so every later grant of the lock has a higher one. */
  readonly fencingToken: number;
  /** Region time at which the lease ends; the row's expiry is the same. */
  readonly endsAt: number;
  readonly context: Uint8Array;
}

export function encodeLock({ acquirer, claim, fencingToken, endsAt, context }: LockRecord): Buffer {
  const bytes = Buffer.allocUnsafe(CONTEXT_AT + context.length);
  bytes[0] = VERSION;
  bytes.writeDoubleLE(claim, CLAIM_AT);
  bytes.writeDoubleLE(fencingToken, TOKEN_AT);
  bytes.writeDoubleLE(endsAt, ENDS_AT);
  bytes.set(acquirer, ACQUIRER_AT);
  bytes.set(context, CONTEXT_AT);
  return bytes;
}

/** Shares memory with `bytes`. Throws VERSION_UNSUPPORTED. */
export function decodeLock(bytes: Buffer): LockRecord {
  if (bytes[0] !== VERSION)
    throw new RheaError("VERSION_UNSUPPORTED", `a lock has format version ${bytes[0] ?? 0}; upgrade this store`);
  return {
    claim: bytes.readDoubleLE(CLAIM_AT),
    fencingToken: bytes.readDoubleLE(TOKEN_AT),
    endsAt: bytes.readDoubleLE(ENDS_AT),
    acquirer: bytes.subarray(ACQUIRER_AT, CONTEXT_AT),
    context: bytes.subarray(CONTEXT_AT),
  };
}

/**
 * What others may know of a lock at region time `timestamp`. Never the acquirer: who knows that can release the lock.
 */
export function ownerOf({ fencingToken, context, endsAt }: LockRecord, timestamp: number): LockOwnerInit {
  return { fencingToken, context, remainingMs: endsAt - timestamp };
}
