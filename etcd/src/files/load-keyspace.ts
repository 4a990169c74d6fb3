/** Fills a new keyspace from a source. The keyspace serves only once it is complete, and is removed after a failure. */
import { RheaError } from "@rhea/common";
import {
  KEYSPACE_LOAD_LIMITS,
  KEYSPACE_SETTINGS,
  toBytes,
  type KeyspaceAuthInit,
  type KeyspaceInfo,
  type KeyspaceSettingsInit,
} from "@rhea/proto";
import { KeyValue, LeaseGrantRequest, LeaseRequest, StoredRole, StoredUser } from "@rhea/proto/etcd";
import type { ImageAuth, ImageLease } from "../image.js";
import { BatchSender } from "./batch-sender.js";

/** An etcd at one revision. */
export interface LoadSource {
  readonly keyCount: number;
  /** Undefined: no users or roles, and auth off. */
  readonly auth: ImageAuth | undefined;
  readonly leases: readonly ImageLease[];
  keys(): Iterable<KeyValue> | AsyncIterable<KeyValue>;
  /**
   * Called after everything is loaded. Resolves to the source's newest revision, or throws if the loaded data must not
   * be served.
   */
  finish(): Promise<number>;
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
  open(keyspace: KeyspaceInfo, revision: number): Promise<KeyspaceInfo>;
  delete(keyspace: KeyspaceInfo): Promise<void>;
}

export interface LoadOptions {
  readonly settings?: KeyspaceSettingsInit | undefined;
  readonly owner?: string | undefined;
  /** The keyspace begins this far above the source's revision; at least 1. */
  readonly bumpRevision: number;
  readonly signal?: AbortSignal | undefined;
  /** Gets the totals that the keyspace has acknowledged. */
  readonly onProgress?: ((loaded: { readonly keys: number; readonly bytes: number }) => void) | undefined;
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
/** Independent of the keyspace's own limit, which may have been lowered after the key was written. */
export const MAX_ROW_BYTES = KEYSPACE_SETTINGS.maxRequestBytes.max + (512 << 10);
const MAX_REVISION = KEYSPACE_LOAD_LIMITS.revision;

/**
 * Rejects with ALREADY_EXISTS, or with an error that says what became of the keyspace. A source with users or roles
 * needs feature level 8.
 */
export async function loadKeyspace(
  keyspaces: LoadTarget,
  name: string,
  source: LoadSource,
  options: LoadOptions,
): Promise<LoadResult> {
  const { settings, owner, bumpRevision, signal } = options;
  const created = await keyspaces.create(name, { settings, owner, forLoading: true });
  let isOpening = false;
  try {
    const counts = await fillKeyspace(keyspaces, created, source, options);
    const sourceRevision = await source.finish();
    const pruned = await dropLeases(keyspaces, created, (await source.endedLeases?.()) ?? []);
    const { keys, leases } = pruned ?? counts;
    const revision = Math.max(sourceRevision, pruned?.revision ?? 0) + bumpRevision;
    if (revision > MAX_REVISION)
      throw new RheaError("INVALID_ARGUMENT", `it would begin at revision ${revision}, over ${MAX_REVISION}`);
    stopIfInterrupted(signal);
    isOpening = true;
    const info = await keyspaces.open(created, revision);
    return { info, sourceRevision, ...counts, keys, leases, leftOut: source.keyCount - keys };
  } catch (cause) {
    const { code, message } = RheaError.from(cause);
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

/** Sends all of `source` to a keyspace that is loading. The caller opens it, or cleans up after a failure. */
export async function fillKeyspace(
  keyspaces: LoadTarget,
  created: KeyspaceInfo,
  source: LoadSource,
  options: Pick<LoadOptions, "signal" | "onProgress">,
): Promise<Omit<LoadResult, "info" | "sourceRevision">> {
  const accounts = await loadAuth(keyspaces, created, source.auth);
  return { ...(await loadKeys(keyspaces, created, source, options)), ...accounts };
}

/** Resolves to the keyspace without these leases and their keys, or to undefined if there are none. */
async function dropLeases(keyspaces: LoadTarget, created: KeyspaceInfo, ids: readonly bigint[]) {
  let info: KeyspaceInfo | undefined;
  for (let at = 0; at < ids.length; at += KEYSPACE_LOAD_LIMITS.rows) {
    const endedLeases = ids.slice(at, at + KEYSPACE_LOAD_LIMITS.rows).map((id) => toBytes(LeaseRequest, { id }));
    info = await keyspaces.load(created, { endedLeases });
  }
  return info;
}

function stopIfInterrupted(signal: AbortSignal | undefined): void {
  if (signal?.aborted === true) throw new RheaError("CANCELLED", "interrupted");
}

async function loadAuth(keyspaces: LoadTarget, created: KeyspaceInfo, auth: ImageAuth | undefined) {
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
  const counts = { keys: 0, leases: source.leases.length, leftOut: 0 };
  const loaded = { keys: 0, bytes: 0 };
  const senderOf = (kind: "leases" | "keys") =>
    new BatchSender(async (rows, bytes) => {
      stopIfInterrupted(signal);
      const { keys } = await keyspaces.load(created, { [kind]: rows });
      loaded.keys = Math.max(loaded.keys, keys);
      loaded.bytes += bytes;
      onProgress?.({ ...loaded });
    });
  const [leases, keys] = [senderOf("leases"), senderOf("keys")];
  const leaseIds = new Set(source.leases.map(({ id }) => id));
  try {
    for (const { id, ttlSeconds } of source.leases)
      await leases.add(toBytes(LeaseGrantRequest, { id, ttl: ttlSeconds }));
    // Batches may overtake each other, and a key needs its lease.
    await leases.flush();
    for await (const keyValue of source.keys()) {
      if (keyValue.lease !== 0n && !leaseIds.has(keyValue.lease)) counts.leftOut++;
      else {
        await keys.add(encodeKey(keyValue));
        counts.keys++;
      }
    }
    await keys.flush();
  } finally {
    await Promise.all([leases.settled(), keys.settled()]);
  }
  if (counts.keys + counts.leftOut !== source.keyCount || loaded.keys !== counts.keys) {
    const figures = `the source has ${source.keyCount}, ${counts.keys} were sent, ${counts.leftOut} left out, and ${loaded.keys} arrived`;
    throw new RheaError("CORRUPTION", `the keys do not add up: ${figures}`);
  }
  return counts;
}

/** Quotes the start of a key for a message. */
export function quoteKey(key: Uint8Array): string {
  return JSON.stringify(Buffer.from(key.subarray(0, 200)).toString());
}

function encodeKey(keyValue: KeyValue): Uint8Array {
  const row = KeyValue.encode(keyValue).finish();
  if (row.length < MAX_ROW_BYTES) return row;
  const what = `key ${quoteKey(keyValue.key)} has ${row.length} bytes with its value`;
  throw new RheaError(
    "VALUE_TOO_LARGE",
    `${what}, and a keyspace takes under ${MAX_ROW_BYTES}: delete it at the source`,
  );
}
