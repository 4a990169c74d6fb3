/**
 * Fills a new keyspace from a source. The keyspace serves only once it is complete, and is removed after a failure,
 * unless it may already have opened.
 */
import { RheaError } from "@rhea/common";
import {
  KEYSPACE_LOAD_LIMITS,
  toBytes,
  type KeyspaceAuthInit,
  type KeyspaceInfo,
  type KeyspaceSettingsInit,
} from "@rhea/proto";
import { LeaseGrantRequest, LeaseRequest, StoredRole, StoredUser, type KeyValue } from "@rhea/proto/etcd";
import type { ImageAuth, ImageLease } from "../image.js";
import { MIN_REVISION_STEP } from "../state/former-revision.js";
import { BatchSender, MAX_ROWS_IN_FLIGHT, encodeKey } from "./batch-sender.js";
import { Replayer, replayHistory, type History, type ReplayBatch } from "./replayer.js";

/** An etcd at one revision. */
export interface LoadSource {
  readonly keyCount: number;
  /** Undefined: no users or roles, and auth off. */
  readonly auth: ImageAuth | undefined;
  readonly leases: readonly ImageLease[];
  keys(): Iterable<KeyValue> | AsyncIterable<KeyValue>;
  /** Loaded in place of `keys`. It needs the lease of every live key. */
  readonly history?: History | undefined;
  /**
   * Called after everything is loaded. Resolves to the source's newest revision, or throws if the loaded data must not
   * be served.
   */
  finish(): Promise<number>;
  /** Called after `finish`: all changes between `history` and the newest revision, or undefined to go without them. */
  lateChanges?(): readonly KeyValue[] | undefined;
  /** For a source that keeps running, called after `finish`: those of `leases` that have ended since they were read. */
  endedLeases?(): Promise<readonly bigint[]>;
}

/** The calls of the client's `KeyspaceAdmin` that loading needs. */
export interface LoadTarget {
  create(name: string, keyspace: Pick<LoadOptions, "settings" | "owner"> & { forLoading: true }): Promise<KeyspaceInfo>;
  loadAuth(keyspace: KeyspaceInfo, auth: KeyspaceAuthInit): Promise<unknown>;
  load(
    keyspace: KeyspaceInfo,
    rows: { leases?: Uint8Array[]; keys?: Uint8Array[]; endedLeases?: Uint8Array[] },
  ): Promise<KeyspaceInfo>;
  replay(keyspace: KeyspaceInfo, batch: ReplayBatch): Promise<KeyspaceInfo>;
  open(keyspace: KeyspaceInfo, revision: number): Promise<KeyspaceInfo>;
  delete(keyspace: KeyspaceInfo): Promise<void>;
}

export interface LoadOptions {
  readonly settings?: KeyspaceSettingsInit | undefined;
  readonly owner?: string | undefined;
  /** The keyspace begins this far above the source's revision; at least 1. */
  readonly bumpRevision: number;
  /** It begins at least here. */
  readonly minRevision?: number | undefined;
  /**
   * A loading keyspace that has taken another's place. It is filled instead of a new one, and stays after a failure.
   */
  readonly replacing?: KeyspaceInfo | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Gets the number of keys loaded so far. With history, it counts their versions. */
  readonly onProgress?: ((loaded: { readonly keys: number }) => void) | undefined;
}

export interface LoadResult {
  readonly info: KeyspaceInfo;
  readonly sourceRevision: number;
  readonly keys: number;
  readonly leases: number;
  /** Keys whose lease is gone. */
  readonly leftOut: number;
  readonly users: number;
  readonly roles: number;
}

/** The size limit of one load request. */
const CALL_BYTES = 2 << 20;
const MAX_REVISION = KEYSPACE_LOAD_LIMITS.revision;

/**
 * Rejects with ALREADY_EXISTS, or with an error that says what became of the keyspace.
 */
export async function loadKeyspace(
  keyspaces: LoadTarget,
  name: string,
  source: LoadSource,
  options: LoadOptions,
): Promise<LoadResult> {
  const { settings, owner, bumpRevision, minRevision = 0, replacing, signal } = options;
  const created = replacing ?? (await keyspaces.create(name, { settings, owner, forLoading: true }));
  let isOpening = false;
  try {
    const counts = await fillKeyspace(keyspaces, created, source, options);
    const sourceRevision = await source.finish();
    const isHistoryWhole = await replayLateChanges(keyspaces, created, source, sourceRevision);
    const pruned = await dropLeases(keyspaces, created, (await source.endedLeases?.()) ?? []);
    const { keys, leases } = pruned ?? counts;
    const replaced = replacing === undefined ? 0 : replacing.revision + MIN_REVISION_STEP;
    const revision = Math.max(Math.max(sourceRevision, pruned?.revision ?? 0) + bumpRevision, minRevision, replaced);
    if (revision > MAX_REVISION)
      throw new RheaError("INVALID_ARGUMENT", `it would begin at revision ${revision}, over ${MAX_REVISION}`);
    if (!isHistoryWhole) await keyspaces.replay(created, { revision, compactedRevision: revision });
    stopIfInterrupted(signal);
    isOpening = true;
    const info = await keyspaces.open(created, revision);
    return { info, sourceRevision, ...counts, keys, leases, leftOut: source.keyCount - keys };
  } catch (cause) {
    const { code, message } = RheaError.from(cause);
    // Deleting it would lose the users that it has kept.
    if (replacing !== undefined)
      throw new RheaError(code, `${message}; unless ${name} serves by now, run the command again`, { cause });
    // An open call whose response was lost may have succeeded, and clients may have written since.
    const left = isOpening
      ? `all is loaded, and rheactl keyspace list shows whether ${name} serves; if not, delete it and start again`
      : await keyspaces.delete(created).then(
          () => `keyspace ${name} never served and is removed: once the cause is gone, run the command again`,
          () => `keyspace ${name} serves nobody: start again after rheactl keyspace delete ${name}`,
        );
    throw new RheaError(code, `${message}; ${left}`, { cause });
  }
}

/**
 * Sends all of `source` to a keyspace that is loading. The caller opens it, or cleans up after a failure. Leases go
 * before keys, because the keyspace refuses a key whose lease it lacks. If `created` has keys, they must be from an
 * interrupted call with the same source, which this one continues.
 */
export async function fillKeyspace(
  keyspaces: LoadTarget,
  created: KeyspaceInfo,
  source: LoadSource,
  options: Pick<LoadOptions, "signal" | "onProgress">,
): Promise<Omit<LoadResult, "info" | "sourceRevision">> {
  const accounts = await loadAuth(keyspaces, created, source.auth);
  await loadLeases(keyspaces, created, source.leases);
  const { history, keyCount } = source;
  const { sent, leftOut, arrived } =
    history === undefined
      ? await loadKeys(keyspaces, created, source, options)
      : { sent: keyCount, leftOut: 0, arrived: (await loadHistory(keyspaces, created, history, options)).keys };
  if (sent + leftOut !== keyCount || arrived !== sent) {
    const figures = `the source has ${keyCount}, ${sent} were sent, ${leftOut} left out, and ${arrived} arrived`;
    throw new RheaError("CORRUPTION", `the keys do not add up: ${figures}`);
  }
  return { keys: sent, leases: source.leases.length, leftOut, ...accounts };
}

/** Sends the part of `history` that the keyspace lacks. */
export function loadHistory(
  keyspaces: Pick<LoadTarget, "replay">,
  keyspace: KeyspaceInfo,
  history: History,
  { signal, onProgress }: Pick<LoadOptions, "signal" | "onProgress">,
): Promise<KeyspaceInfo> {
  const send = (batch: ReplayBatch): Promise<KeyspaceInfo> => {
    stopIfInterrupted(signal);
    return keyspaces.replay(keyspace, batch);
  };
  return replayHistory(send, history, keyspace.replayed?.revision ?? 1, (keys) => onProgress?.({ keys }));
}

/** Resolves to false if the loaded history lacks changes up to `newest`, so that no watch may resume from it. */
async function replayLateChanges(keyspaces: LoadTarget, created: KeyspaceInfo, source: LoadSource, newest: number) {
  if (source.history === undefined || source.history.revision === newest) return true;
  const changes = source.lateChanges?.();
  if (changes === undefined) return false;
  const replayer = new Replayer((batch) => keyspaces.replay(created, batch), source.history.revision);
  for (const change of changes) await replayer.add(change);
  await replayer.complete(newest);
  return true;
}

/** Each lease gets its full TTL when the keyspace opens. */
export async function loadLeases(
  keyspaces: LoadTarget,
  created: KeyspaceInfo,
  leases: readonly ImageLease[],
): Promise<void> {
  const sender = new BatchSender((rows) => keyspaces.load(created, { leases: rows }));
  for (const { id, ttlSeconds } of leases) await sender.add(toBytes(LeaseGrantRequest, { id, ttl: ttlSeconds }));
  await sender.flush();
}

/** Resolves to the keyspace without these leases and their keys, or to undefined if there are none. */
export async function dropLeases(
  keyspaces: LoadTarget,
  created: KeyspaceInfo,
  ids: readonly bigint[],
): Promise<KeyspaceInfo | undefined> {
  let info: KeyspaceInfo | undefined;
  for (let at = 0; at < ids.length; at += KEYSPACE_LOAD_LIMITS.rows) {
    const endedLeases = ids.slice(at, at + KEYSPACE_LOAD_LIMITS.rows).map((id) => toBytes(LeaseRequest, { id }));
    info = await keyspaces.load(created, { endedLeases });
  }
  return info;
}

/** Throws CANCELLED. */
export function stopIfInterrupted(signal: AbortSignal | undefined): void {
  if (signal?.aborted === true) throw new RheaError("CANCELLED", "interrupted");
}

/** Sends all users and roles, and counts them. */
export async function loadAuth(
  keyspaces: LoadTarget,
  created: KeyspaceInfo,
  auth: ImageAuth | undefined,
): Promise<Pick<LoadResult, "users" | "roles">> {
  const users = auth?.users.map((user) => toBytes(StoredUser, user)) ?? [];
  const roles = auth?.roles.map((role) => toBytes(StoredRole, role)) ?? [];
  const bytes = [...users, ...roles].reduce((sum, { length }) => sum + length, 0);
  if (bytes >= CALL_BYTES)
    throw new RheaError("OPERATION_REFUSED", `the users and roles take ${bytes} bytes, more than a keyspace holds`);
  if (auth !== undefined && (auth.isEnabled || bytes > 0))
    await keyspaces.loadAuth(created, { ...auth, users, roles }).catch((cause: unknown) => {
      const { code, message } = RheaError.from(cause);
      throw new RheaError(code, `the users and roles cannot be loaded: ${message}`, { cause });
    });
  return { users: users.length, roles: roles.length };
}

async function loadKeys(
  keyspaces: LoadTarget,
  created: KeyspaceInfo,
  source: LoadSource,
  { signal, onProgress }: Pick<LoadOptions, "signal" | "onProgress">,
) {
  const counts = { sent: 0, leftOut: 0, arrived: 0 };
  // The keyspace ignores a key that it has already.
  const presentCount = created.keys - MAX_ROWS_IN_FLIGHT;
  const sender = new BatchSender(async (rows) => {
    stopIfInterrupted(signal);
    const { keys } = await keyspaces.load(created, { keys: rows });
    counts.arrived = Math.max(counts.arrived, keys);
    onProgress?.({ keys: counts.arrived });
  });
  const leaseIds = new Set(source.leases.map(({ id }) => id));
  try {
    for await (const keyValue of source.keys()) {
      if (keyValue.lease !== 0n && !leaseIds.has(keyValue.lease)) counts.leftOut++;
      else if (counts.sent++ >= presentCount) await sender.add(encodeKey(keyValue));
    }
    await sender.flush();
  } finally {
    await sender.settled();
  }
  return counts;
}
