/**
 * MVCC compaction. It hides old revisions at once. Their rows are then deleted in batches by `sweep` commands, so all
 * replicas have identical rows at each log index.
 */
import { EMPTY_BYTES, crc32, firstWhere, fromLatin1, toLatin1 } from "@rhea/common";
import { KeyspaceState as Phase } from "@rhea/proto";
import { CompactionRequest } from "@rhea/proto/etcd";
import { ERRORS, decode } from "../status.js";
import { STEP_KEYS, type Work } from "../work.js";
import type { ApplyContext } from "./command.js";
import { obsoleteCount, type History, type Version } from "./key-index.js";
import type { KeyspaceState } from "./keyspace-state.js";
import { Authorizer } from "./authorizer.js";
import { NO_END } from "./span.js";
import { prefetchBatches } from "./version-prefetcher.js";

/** The limits of one sweep command. All replicas must have the same numbers, so changing one takes a feature level. */
const SWEEP = { keys: 8_192, rows: 512 } as const;

export function compact({ state, request, caller }: ApplyContext): void {
  new Authorizer(state, caller).requireRoot();
  const { revision } = decode(CompactionRequest, request);
  const { compactedRevision } = state.record;
  if (revision === 0 && compactedRevision === 0) return;
  if (revision <= compactedRevision) throw ERRORS.compacted;
  if (revision > state.revision) throw ERRORS.futureRevision;
  compactTo(state, revision);
}

export function compactTo(state: KeyspaceState, revision: number): void {
  // A running sweep continues. If it restarted at each compaction, it might never reach the last keys.
  const sweepFrom = state.record.sweepFrom ?? EMPTY_BYTES;
  state.update({ compactedRevision: revision, sweepFrom, sweepsAgain: sweepFrom.length > 0 });
}

function isClearing({ record }: KeyspaceState): boolean {
  return record.state === Phase.KEYSPACE_DELETING || record.replaced?.hasRows === true;
}

/** Whether rows wait to be deleted. */
export function needsSweep(state: KeyspaceState): boolean {
  return state.record.sweepFrom !== null || isClearing(state);
}

/** Deletes some rows: obsolete ones, or any of a keyspace that was deleted or replaced. */
export function* sweep({ state }: ApplyContext): Work<void> {
  const { sweepFrom, compactedRevision } = state.record;
  if (isClearing(state)) {
    if ((yield* sweepVersions(state, "", ({ versions }) => versions.length)) === undefined)
      yield* sweepLeasesAndAuth(state);
  } else if (sweepFrom !== null) {
    const next = yield* sweepVersions(state, toLatin1(sweepFrom), (one) => obsoleteCount(one, compactedRevision));
    const isOutOfSpace = state.record.isOutOfSpace && state.keepsAlarm;
    if (next !== undefined) state.update({ sweepFrom: fromLatin1(next), isOutOfSpace });
    else state.update({ sweepFrom: state.record.sweepsAgain ? EMPTY_BYTES : null, sweepsAgain: false, isOutOfSpace });
  }
}

/** Returns the key to continue from, or undefined at the end. */
function* sweepVersions(
  state: KeyspaceState,
  from: string,
  countOf: (one: History) => number,
): Work<string | undefined> {
  let [keys, rows] = [0, 0];
  for (const slice of state.index.slices(from, NO_END)) {
    for (const history of slice) {
      const count = Math.min(countOf(history), SWEEP.rows - rows);
      if (count > 0) state.sweep(history, count);
      rows += count;
      if (rows === SWEEP.rows || ++keys === SWEEP.keys) return history.key;
      if (count > 0 || keys % STEP_KEYS === 0) yield;
    }
  }
  return undefined;
}

function* sweepLeasesAndAuth(state: KeyspaceState): Work<void> {
  // Map order differs between replicas, so delete the lowest IDs to stay deterministic.
  const least: bigint[] = [];
  let seen = 0;
  for (const { id } of state.leases.values()) {
    if (++seen % STEP_KEYS === 0) yield;
    if (least.length === SWEEP.rows && id > (least.at(-1) ?? 0n)) continue;
    least.splice(
      firstWhere(least, (other) => other > id),
      0,
      id,
    );
    least.length = Math.min(least.length, SWEEP.rows);
  }
  for (const id of least) state.deleteLease(id);
  if (state.leases.size > 0) return;
  const { state: phase, replaced } = state.record;
  if (phase === Phase.KEYSPACE_DELETING || replaced?.keepsAuth !== true) {
    for (const name of [...state.authStore.users.keys()]) state.authStore.saveUser(name, undefined);
    for (const name of [...state.authStore.roles.keys()]) state.authStore.saveRole(name, undefined);
  }
  if (phase === Phase.KEYSPACE_DELETING || replaced === null) state.erase();
  else state.update({ replaced: { ...replaced, hasRows: false } });
}

/**
 * A checksum of all that can be read up to a revision; the same on all replicas, however far each has swept. Throws
 * `compactedDuringRead`.
 */
export function* hashUpTo(state: KeyspaceState, revision: number): Work<number> {
  const { compactedRevision } = state.record;
  let hash = 0;
  for (const slice of state.index.slices("", NO_END)) {
    for (const batch of prefetchBatches(readableVersions(slice, compactedRevision, revision))) {
      yield state.prefetcher.load(batch);
      for (const version of batch) {
        hash = crc32(state.read(version), hash);
        yield;
      }
    }
    yield;
  }
  if (state.record.compactedRevision !== compactedRevision) throw ERRORS.compactedDuringRead;
  return hash;
}

function* readableVersions(histories: readonly History[], compacted: number, revision: number): Iterable<Version> {
  for (const history of histories) {
    for (const version of history.versions.slice(obsoleteCount(history, compacted))) {
      if (version.revision > revision) break;
      yield version;
    }
  }
}
