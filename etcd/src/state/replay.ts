/**
 * Replays an etcd's history into a loading keyspace, with its revisions, and records the cutover that may open the
 * keyspace. See docs/internals/migration.md.
 */
import { EMPTY_BYTES, quoteKey, toLatin1 } from "@rhea/common";
import { KEYSPACE_LOAD_LIMITS, type ManageKeyspaceRequest, type ReplayPosition } from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";
import { decode } from "../status.js";
import type { Work } from "../work.js";
import { compactTo } from "./compaction.js";
import { liveAt } from "./key-index.js";
import type { KeyspaceState, Lease } from "./keyspace-state.js";
import { invalid, isValidPut, refused, requireLoading, requireRoom } from "./load-checks.js";
import { NO_END } from "./span.js";
import { prefetchBatches } from "./version-prefetcher.js";

/**
 * The position of an empty keyspace. A position stands for all versions up to its `revision`, plus `sub` versions of
 * the next. The stored position never goes back.
 */
export const REPLAY_START: ReplayPosition = { revision: 1, sub: 0 };

/** Events name a key's lease but not its TTL. A placeholder tracks the keys until the lease is loaded. */
const PLACEHOLDER = { ttlSeconds: 0, endsAt: 0 } as const;

export const isPlaceholder = ({ ttlSeconds }: Lease): boolean => ttlSeconds === 0;

const isBefore = (a: ReplayPosition, b: ReplayPosition): boolean => (a.revision - b.revision || a.sub - b.sub) < 0;

/** The position that follows the next version, which has this revision. */
export function positionAfter({ revision, sub }: ReplayPosition, modRevision: number): ReplayPosition {
  return { revision: modRevision - 1, sub: modRevision - 1 === revision ? sub + 1 : 1 };
}

function isValidDeletion({ key, version, lease, modRevision }: KeyValue): boolean {
  return key.length > 0 && version === 0 && lease === 0n && modRevision < KEYSPACE_LOAD_LIMITS.revision;
}

/** Skips the versions that the keyspace has, so requests may repeat and overlap. Refuses a gap. */
export function* replay(state: KeyspaceState, request: ManageKeyspaceRequest): Work<void> {
  requireLoading(state, request);
  const { replayed, cutoverId } = state.record;
  if (replayed === null && state.revision > 1) throw refused(request, "it was loaded without history");
  const reached = replayed ?? REPLAY_START;
  let position = request.position ?? REPLAY_START;
  if (isBefore(reached, position))
    throw refused(request, `its history ends at revision ${reached.revision}, before these changes begin`);
  const subs = new Map<KeyValue, number>();
  for (const bytes of request.keys) {
    const kv = decode(KeyValue, bytes);
    if (kv.modRevision <= position.revision || !(isValidPut(kv) || isValidDeletion(kv)))
      throw invalid(request, `a change with revision ${kv.modRevision} is malformed or out of order`);
    position = positionAfter(position, kv.modRevision);
    if (isBefore(reached, position)) subs.set(kv, position.sub - 1);
  }
  if (subs.size > 0) requireRoom(state, request, [...subs.keys()]);
  for (const [kv, sub] of subs) {
    append(state, kv, sub);
    yield;
  }
  if (request.revision > position.revision) position = { revision: request.revision, sub: 0 };
  if (isBefore(position, reached)) position = reached;
  state.update({ replayed: position });
  const compacted = request.compactedRevision ?? 0;
  // A cutover compares a past revision, so it suspends compactions of history that the keyspace has in full.
  const isSuspended = cutoverId !== null && compacted <= reached.revision;
  if (compacted > state.record.compactedRevision && compacted <= position.revision && !isSuspended)
    compactTo(state, compacted);
}

function append(state: KeyspaceState, kv: KeyValue, sub: number): void {
  const former = state.leases.get(state.index.get(toLatin1(kv.key))?.versions.at(-1)?.lease ?? 0n);
  if (kv.lease !== 0n && !state.leases.has(kv.lease)) state.saveLease(kv.lease, PLACEHOLDER);
  state.import(kv, sub);
  if (former !== undefined && isPlaceholder(former) && former.keys.size === 0) state.deleteLease(former.id);
}

/** Removes a lease but not its keys, because only the source's events may change a keyspace that follows it. */
export function unloadLease(state: KeyspaceState, { id, keys }: Lease): void {
  if (keys.size === 0) state.deleteLease(id);
  else state.saveLease(id, PLACEHOLDER);
}

/** Supersedes any earlier cutover, and removes the leases, users and roles that it has loaded. */
export function* setCutover(state: KeyspaceState, request: ManageKeyspaceRequest): Work<void> {
  requireLoading(state, request);
  if (state.record.follows === null) throw refused(request, "it follows no etcd");
  if (state.record.cutoverId === request.cutoverId) return;
  for (const lease of [...state.leases.values()]) {
    if (!isPlaceholder(lease)) unloadLease(state, lease);
    yield;
  }
  for (const name of [...state.authStore.users.keys()]) state.authStore.saveUser(name, undefined);
  for (const name of [...state.authStore.roles.keys()]) state.authStore.saveRole(name, undefined);
  state.update({ cutoverId: request.cutoverId, isAuthEnabled: false, authRevision: 1, tokenSecret: EMPTY_BYTES });
}

/** Only the current cutover may complete and open a keyspace that follows an etcd. */
export function requireCutover({ record }: KeyspaceState, request: ManageKeyspaceRequest): void {
  if (record.follows === null || (record.cutoverId !== null && record.cutoverId === request.cutoverId)) return;
  throw refused(request, "it follows an etcd, and this cutover was undone or superseded, or never began");
}

/** Throws unless the stored rows at the request's revision equal its keys, and number `keyCount`. Changes nothing. */
export function* compare(state: KeyspaceState, request: ManageKeyspaceRequest): Work<void> {
  const { revision, keyCount } = request;
  requireLoading(state, request);
  requireCutover(state, request);
  if (revision < state.record.compactedRevision || revision > (state.record.replayed?.revision ?? 0))
    throw refused(request, `it does not have revision ${revision}`);
  const differs = (what: string) =>
    refused(request, `it differs from its source at revision ${revision}, in ${what}: delete it and import it again`);
  const expected = new Map(
    request.keys.map((row) => {
      const { key } = decode(KeyValue, row);
      const version = liveAt(state.index.get(toLatin1(key)), revision);
      if (version === undefined) throw differs(`key ${quoteKey(key)}`);
      return [version, row] as const;
    }),
  );
  for (const batch of prefetchBatches(expected.keys())) {
    yield state.prefetcher.load(batch);
    for (const version of batch) {
      const row = expected.get(version) ?? EMPTY_BYTES;
      if (Buffer.compare(state.read(version), row) !== 0) throw differs(`key ${quoteKey(KeyValue.decode(row).key)}`);
      yield;
    }
  }
  if (keyCount === null) return;
  const count = yield* state.index.count({ start: "", end: NO_END, isSingle: false }, revision);
  if (count !== keyCount) throw differs(`having ${count} keys instead of ${keyCount}`);
}
