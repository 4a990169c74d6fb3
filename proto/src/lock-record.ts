/**
 * The value of a lock's row (docs/internals/expiry-and-locks.md): `version u8 | claim f64 | fencing token f64 | endsAt
 * f64 | acquirer | lease u32 | context`, little-endian. Version 1 has no lease. The row's envelope has the checksum.
 * Each replica encodes it at apply, and replica comparisons hash it, so any change to the bytes needs a feature level.
 */
import { RheaError } from "@rhea/common";
import type { LockOwnerInit } from "../gen/rhea.js";
import { LOCK_LIMITS } from "./limits.js";

const VERSION = { withoutLease: 1, withLease: 2 } as const;
const CLAIM_AT = 1;
const TOKEN_AT = 9;
const ENDS_AT = 17;
const ACQUIRER_AT = 25;
const LEASE_AT = ACQUIRER_AT + LOCK_LIMITS.acquirerBytes;
const contextAt = (hasLease: boolean): number => LEASE_AT + (hasLease ? 4 : 0);

export interface LockRecord {
  /** The holder's secret ID, of exactly `LOCK_LIMITS.acquirerBytes`. */
  readonly acquirer: Uint8Array;
  /** Which of the acquirer's requests was granted. */
  readonly claim: number;
  /** The region's revision at the grant, so every later grant of the lock has a higher one. */
  readonly fencingToken: number;
  /** Region time at which the lease ends; the row's expiry is the same. */
  readonly endsAt: number;
  /** The longest lease that the holder has asked for, with which a restore begins. Absent in version 1. */
  readonly leaseMs?: number | undefined;
  readonly context: Uint8Array;
}

export function encodeLock({ acquirer, claim, fencingToken, endsAt, leaseMs, context }: LockRecord): Buffer {
  const hasLease = leaseMs !== undefined;
  const bytes = Buffer.allocUnsafe(contextAt(hasLease) + context.length);
  bytes[0] = hasLease ? VERSION.withLease : VERSION.withoutLease;
  bytes.writeDoubleLE(claim, CLAIM_AT);
  bytes.writeDoubleLE(fencingToken, TOKEN_AT);
  bytes.writeDoubleLE(endsAt, ENDS_AT);
  bytes.set(acquirer, ACQUIRER_AT);
  if (hasLease) bytes.writeUInt32LE(leaseMs, LEASE_AT);
  bytes.set(context, contextAt(hasLease));
  return bytes;
}

/** Shares memory with `bytes`. Throws VERSION_UNSUPPORTED. */
export function decodeLock(bytes: Buffer): LockRecord {
  const hasLease = bytes[0] === VERSION.withLease;
  if (!hasLease && bytes[0] !== VERSION.withoutLease)
    throw new RheaError("VERSION_UNSUPPORTED", `a lock has format version ${bytes[0] ?? 0}; use a newer release`);
  return {
    claim: bytes.readDoubleLE(CLAIM_AT),
    fencingToken: bytes.readDoubleLE(TOKEN_AT),
    endsAt: bytes.readDoubleLE(ENDS_AT),
    acquirer: bytes.subarray(ACQUIRER_AT, LEASE_AT),
    leaseMs: hasLease ? bytes.readUInt32LE(LEASE_AT) : undefined,
    context: bytes.subarray(contextAt(hasLease)),
  };
}

/**
 * What others may know of a lock at region time `timestamp`. Never the acquirer: who knows that can release the lock.
 */
export function ownerOf({ fencingToken, context, endsAt }: LockRecord, timestamp: number): LockOwnerInit {
  return { fencingToken, context, remainingMs: endsAt - timestamp };
}
