/**
 * Lease commands. Unlike in etcd, expiry times are replicated, on the group's clock. A renewal is therefore a write,
 * and leader changes do not reset leases. Every replica applies these commands, so changing the TTL bounds or how an ID
 * is derived needs a feature level.
 */
import { asBuffer } from "@rhea/common";
import { toBytes } from "@rhea/proto";
import { LeaseGrantRequest, LeaseRequest, LeaseResponse } from "@rhea/proto/etcd";
import { ERRORS, decode } from "../status.js";
import { costOfKey, keyCounter, sortInSteps, type Work } from "../work.js";
import type { ApplyContext } from "./command.js";
import type { KeyspaceState, Lease } from "./keyspace-state.js";
import { Authorizer, requireAccess } from "./authorizer.js";
import { ROW_OVERHEAD } from "./rows.js";
import { compareKeys } from "./span.js";
import { requireLease } from "./transaction.js";

/** etcd's bounds, in seconds. A shorter lease is granted as the shortest. */
export const LEASE_TTL = { min: 2, max: 9_000_000_000 } as const;
const STEP_DELETIONS = 32;

/** `secret`: 8 random bytes. Ids that we choose fit a JavaScript number. */
export function grantLease({ state, featureLevel, request, caller, secret, timestamp, reply }: ApplyContext): void {
  new Authorizer(state, caller).requireUser();
  const requested = decode(LeaseGrantRequest, request);
  if (requested.ttl > LEASE_TTL.max) throw ERRORS.leaseTooLong;
  const id = requested.id === 0n ? (asBuffer(secret).readBigUInt64BE() >> 11n) | (1n << 52n) : requested.id;
  if (state.leases.has(id)) throw ERRORS.leaseExists;
  state.requireQuota(ROW_OVERHEAD, featureLevel);
  const ttl = Math.max(requested.ttl, LEASE_TTL.min);
  startLease(state, id, ttl, timestamp);
  reply?.raw(toBytes(LeaseResponse, { id, ttl }));
}

export function startLease(state: KeyspaceState, id: bigint, ttlSeconds: number, timestamp: number): void {
  state.saveLease(id, { ttlSeconds, endsAt: timestamp + 1_000 * ttlSeconds });
}

/** Also renews a lease that is overdue but not yet revoked. An unknown lease gets TTL 0. */
export function renewLease({ state, request, caller, timestamp, reply }: ApplyContext): void {
  new Authorizer(state, caller).requireUser();
  const { id } = decode(LeaseRequest, request);
  const ttl = state.leases.get(id)?.ttlSeconds ?? 0;
  if (ttl > 0) startLease(state, id, ttl, timestamp);
  reply?.raw(toBytes(LeaseResponse, { id, ttl }));
}

export function* revokeLease({ state, request, caller }: ApplyContext): Work<void> {
  const { id } = decode(LeaseRequest, request);
  yield* requireLease(state, new Authorizer(state, caller), id);
  const lease = state.leases.get(id);
  if (lease === undefined) throw ERRORS.leaseNotFound;
  yield* endLease(state, lease);
}

/** Proposed by the leader for an overdue lease. It does nothing if a renewal was applied first. */
export function* expireLease({ state, request, timestamp }: ApplyContext): Work<void> {
  requireAccess(state, null);
  const lease = state.leases.get(decode(LeaseRequest, request).id);
  if (lease !== undefined && lease.endsAt <= timestamp) yield* endLease(state, lease);
}

/** Deletes a lease and its keys. The keys are sorted, because the set's order differs between replicas. */
export function* endLease(state: KeyspaceState, lease: Lease): Work<void> {
  const histories = yield* sortInSteps(
    [...lease.keys],
    (a, b) => compareKeys(a.key, b.key),
    ({ key }) => costOfKey(key),
  );
  const shouldYield = keyCounter(STEP_DELETIONS);
  for (const { key } of histories) {
    state.delete(key);
    if (shouldYield(key)) yield;
  }
  state.deleteLease(lease.id);
  state.endRevision();
}
