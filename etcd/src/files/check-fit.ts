/** Finds what a new keyspace could not hold, or its clients could not write, before anything is copied. */
import { RheaError, quoteKey } from "@rhea/common";
import { KEYSPACE_SETTINGS, toBytes, type KeyspaceSettingsInit } from "@rhea/proto";
import { KeyValue, StoredRole, StoredUser } from "@rhea/proto/etcd";
import { ALARM_RATIO } from "../state/keyspace-state.js";
import { ROW_OVERHEAD } from "../state/rows.js";
import { MAX_ROW_BYTES } from "./batch-sender.js";
import type { LoadSource } from "./load-keyspace.js";
import type { History } from "./replayer.js";

const KEYS_SHOWN = 5;
const PROGRESS_KEYS = 1_024;
/** The encoding of a transaction around its keys and value. */
const TXN_OVERHEAD_BYTES = 64;

type Contents = Omit<LoadSource, "finish">;

interface CheckOptions {
  readonly settings: KeyspaceSettingsInit;
  readonly onWarning: (message: string) => void;
  readonly onProgress?: (keys: number) => void;
}

/** Counts keys, and keeps the first few for a message. */
class KeyList {
  count = 0;
  readonly #shown: string[] = [];

  add({ key, value }: KeyValue): void {
    if (this.count++ < KEYS_SHOWN) this.#shown.push(`${quoteKey(key)} (${value.length} bytes)`);
  }

  get text(): string {
    return this.#shown.join(", ") + (this.count > KEYS_SHOWN ? ` and ${this.count - KEYS_SHOWN} more` : "");
  }
}

const asFlagValue = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)}Mi`;

/**
 * Reads all keys of `source`, and warns of what would load but fail later. Rejects with VALUE_TOO_LARGE or
 * OPERATION_REFUSED, naming every cause, if its keys would not load. Resolves to the reason why only its history
 * would not, if any.
 */
export async function checkFit(
  source: Contents,
  { settings, onWarning, onProgress }: CheckOptions,
): Promise<string | undefined> {
  const quotaBytes = settings.quotaBytes ?? KEYSPACE_SETTINGS.quotaBytes.default;
  const limitBytes = settings.maxRequestBytes ?? KEYSPACE_SETTINGS.maxRequestBytes.default;
  const { bytes, otherBytes, requestBytes, unwritable, unloadable, orphans } = await measure(
    source,
    limitBytes,
    onProgress,
  );
  if (unwritable.count > 0) {
    const { max } = KEYSPACE_SETTINGS.maxRequestBytes;
    const advice =
      requestBytes > max
        ? `--max-request-bytes is at most ${asFlagValue(max)}, so split larger values`
        : `pass --max-request-bytes ${asFlagValue(requestBytes)}, here or to rheactl keyspace set`;
    onWarning(`updates of ${unwritable.text} will exceed the request limit of ${limitBytes} bytes: ${advice}`);
  }
  const causes: string[] = [];
  if (unloadable.count > 0)
    causes.push(`a key and its value must take under ${MAX_ROW_BYTES} bytes: delete ${unloadable.text} at the source`);
  const size = `the data take ${bytes} bytes`;
  if (bytes > quotaBytes) causes.push(`${size}, over the quota of ${quotaBytes}: ${quotaAdvice(bytes)}`);
  else if (bytes >= ALARM_RATIO * quotaBytes)
    onWarning(`${size} of a quota of ${quotaBytes}, so writes will soon raise NOSPACE: ${quotaAdvice(bytes)}`);
  const code = unloadable.count > 0 ? "VALUE_TOO_LARGE" : "OPERATION_REFUSED";
  if (causes.length > 0) throw new RheaError(code, `${causes.join("; ")}; nothing was copied`);
  if (source.history === undefined) return undefined;
  if (orphans.count > 0) return `the leases of ${orphans.text} are gone: delete those keys at the source`;
  return historyProblem(source.history, otherBytes, quotaBytes);
}

function historyProblem(history: History, otherBytes: number, quotaBytes: number): string | undefined {
  let bytes = otherBytes;
  for (const version of history.versions()) {
    const rowBytes = KeyValue.encode(version).finish().length;
    if (rowBytes >= MAX_ROW_BYTES)
      return `an earlier value of ${quoteKey(version.key)} is too large: compact the source`;
    bytes += rowBytes + version.key.length + ROW_OVERHEAD;
  }
  if (bytes < ALARM_RATIO * quotaBytes) return undefined;
  return `with it the data take ${bytes} bytes of a quota of ${quotaBytes}: compact the source, or ${quotaAdvice(bytes)}`;
}

/** Suggests twice the data, because history counts too. */
function quotaAdvice(bytes: number): string {
  const { max } = KEYSPACE_SETTINGS.quotaBytes;
  if (bytes >= ALARM_RATIO * max) return `--quota is at most ${asFlagValue(max)}, so delete keys at the source`;
  return `pass --quota ${asFlagValue(Math.min(2 * bytes, max))}`;
}

/** `bytes` is what will count against the quota: exact for keys and leases, and approximate for users and roles. */
async function measure(source: Contents, limitBytes: number, onProgress: CheckOptions["onProgress"]) {
  const [unwritable, unloadable, orphans] = [new KeyList(), new KeyList(), new KeyList()];
  const leaseIds = new Set(source.leases.map(({ id }) => id));
  // One more row holds the keyspace's record.
  let bytes = (leaseIds.size + 1) * ROW_OVERHEAD;
  for (const user of source.auth?.users ?? []) bytes += toBytes(StoredUser, user).length + ROW_OVERHEAD;
  for (const role of source.auth?.roles ?? []) bytes += toBytes(StoredRole, role).length + ROW_OVERHEAD;
  const otherBytes = bytes;
  let [keyCount, requestBytes] = [0, 0];
  for await (const keyValue of source.keys()) {
    const { key, value, lease } = keyValue;
    if (++keyCount % PROGRESS_KEYS === 0) onProgress?.(keyCount);
    if (lease !== 0n && !leaseIds.has(lease)) {
      orphans.add(keyValue);
      continue;
    }
    const rowBytes = KeyValue.encode(keyValue).finish().length;
    bytes += rowBytes + key.length + ROW_OVERHEAD;
    // A guarded update, as Kubernetes sends it, names the key in a compare, a put and a range.
    const updateBytes = 3 * key.length + value.length + TXN_OVERHEAD_BYTES;
    if (rowBytes >= MAX_ROW_BYTES) unloadable.add(keyValue);
    else if (updateBytes > limitBytes) {
      unwritable.add(keyValue);
      requestBytes = Math.max(requestBytes, updateBytes);
    }
  }
  return { bytes, otherBytes, requestBytes, unwritable, unloadable, orphans };
}
