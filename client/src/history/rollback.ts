/** Plans a rollback as an ordinary transaction, which is conditional on the state that it was planned from. */
import { RheaError, quoteKey, toLatin1 } from "@rhea/common";
import { TRANSACTION_LIMITS } from "@rhea/proto";
import { createAtomicCalls, type Transaction } from "../calls/atomic.js";
import type { CallContext } from "../calls/call-context.js";
import { encodeKey, type Key } from "../keys.js";
import type { CallOptions } from "../options.js";
import { createScanPageCalls, type ScanPage } from "../snapshots/scan-page.js";
import type { Version } from "../version.js";
import { readAt, readVersions, scanAt, type KeyVersion, type PastEntry } from "./read-history.js";

/**
 * One key or a prefix, and the state to return to. A prefix needs `at`. With neither `at` nor `to`, a key returns to
 * its latest version that differs from the current one.
 */
export interface RollbackRequest extends CallOptions {
  readonly key?: Key | undefined;
  readonly prefix?: Key | undefined;
  readonly at?: Date | undefined;
  readonly to?: Version | undefined;
}

/** What a rollback does to one key. An undefined value stands for an absent key. */
export interface RollbackChange {
  readonly key: Buffer;
  readonly before: Buffer | undefined;
  readonly after: Buffer | undefined;
  /** The earlier value was written with this TTL, which starts again. */
  readonly ttlMs: number | undefined;
}

/** A rollback that has not been applied. */
export interface Rollback {
  /** In key order. Empty if nothing differs. */
  readonly changes: readonly RollbackChange[];
  /**
   * Applies all changes or none. Rejects with CONDITION_FAILED if anybody has written the key, or any key under the
   * prefix, since the rollback was planned.
   */
  commit(options?: CallOptions): Promise<void>;
  /** The same rollback with only these of its changes. */
  filter(isKept: (change: RollbackChange, index: number) => boolean): Rollback;
}

interface Plan {
  readonly changes: RollbackChange[];
  readonly check: (transaction: Transaction) => Transaction;
}

type State = Pick<KeyVersion, "value" | "ttlMs">;
const ABSENT: State = { value: undefined, ttlMs: undefined };
/** An upper bound on the encoding of one operation, without its key and value. */
const OPERATION_BYTES = 24;

const isLost = ({ change, value }: KeyVersion): boolean => change === "put" && value === undefined;

/** TTLs run down, so only whether there is one counts. */
function isSame(a: State, b: State): boolean {
  const hasSameValue = a.value && b.value ? a.value.equals(b.value) : a.value === b.value;
  return hasSameValue && (a.ttlMs === undefined) === (b.ttlMs === undefined);
}

function changeOf(key: Buffer, before: State, after: State): RollbackChange[] {
  return isSame(before, after) ? [] : [{ key, before: before.value, after: after.value, ttlMs: after.ttlMs }];
}

/** The state of the version `to`, or else the latest that differs from the current one. */
function chooseVersion(key: Buffer, history: Awaited<ReturnType<typeof readVersions>>, to: Version | undefined): State {
  const { versions, wasAbsent } = history;
  const refuse = (why: string): never => {
    throw new RheaError("HISTORY_UNAVAILABLE", `key ${quoteKey(key)} cannot be rolled back: ${why}`);
  };
  const differs = (each: KeyVersion): boolean => isLost(each) || !isSame(each, versions[0] ?? ABSENT);
  const at = versions.findIndex((each) => (to === undefined ? differs(each) : each.version === to));
  const chosen = versions[at];
  if (chosen === undefined && to !== undefined) return refuse(`its history has no version ${to}`);
  if (chosen === undefined && !(wasAbsent && versions[0]?.change === "put"))
    return refuse("its history has no earlier value");
  const undone = chosen === undefined ? versions : versions.slice(0, at);
  if (to === undefined && undone.some(({ time }) => time === undefined))
    return refuse("its last change was not recorded, so the value before is not known: choose a version");
  if (chosen === undefined) return ABSENT;
  return isLost(chosen) ? refuse(`the value of ${chosen.version ?? ""} was purged, or dropped for its size`) : chosen;
}

async function planKey(ctx: CallContext, key: Buffer, request: RollbackRequest): Promise<Plan> {
  const history = await readVersions(ctx, key, request);
  const [current] = history.versions;
  const target =
    request.at === undefined
      ? chooseVersion(key, history, request.to)
      : ((await readAt(ctx, key, request.at, request)) ?? ABSENT);
  const version = current?.change === "put" ? (current.version ?? null) : null;
  return { changes: changeOf(key, current ?? ABSENT, target), check: (each) => each.check(key, { version }) };
}

function tooLarge(why: string): RheaError {
  return new RheaError("BATCH_TOO_LARGE", `the rollback does not fit into one transaction: ${why}`);
}

async function planPrefix(ctx: CallContext, prefix: Key, at: Date, request: CallOptions): Promise<Plan> {
  const { timeoutMs, signal, traceparent } = request;
  const options = { prefix, timeoutMs, signal, traceparent };
  const { rangeKeys, keys } = TRANSACTION_LIMITS;
  const past = new Map<string, PastEntry>();
  for await (const entry of scanAt(ctx, at, options))
    if (past.set(toLatin1(entry.key), entry).size > rangeKeys + keys)
      throw tooLarge(`the prefix had over ${rangeKeys} keys`);
  const changes: RollbackChange[] = [];
  const pages = createScanPageCalls(ctx);
  let [cursor, rangeToken, count]: [string | undefined, string, number] = [undefined, "", 0];
  do {
    const page: ScanPage = await pages.scanPage({ ...options, cursor, forTransaction: true });
    if ((count += page.entries.length) > rangeKeys) throw tooLarge(`the prefix has over ${rangeKeys} keys`);
    for (const { key, value, ttlMs } of page.entries) {
      changes.push(...changeOf(key, { value, ttlMs }, past.get(toLatin1(key)) ?? ABSENT));
      past.delete(toLatin1(key));
    }
    [cursor, rangeToken] = [page.cursor, page.rangeToken ?? ""];
  } while (cursor !== undefined);
  for (const entry of past.values()) changes.push(...changeOf(entry.key, ABSENT, entry));
  return { changes: changes.sort((a, b) => a.key.compare(b.key)), check: (each) => each.checkRange(rangeToken) };
}

function plan(ctx: CallContext, request: RollbackRequest): Promise<Plan> {
  const { key, prefix, at, to } = request;
  if (key !== undefined && prefix === undefined && (at === undefined || to === undefined))
    return planKey(ctx, encodeKey(key), request);
  if (prefix?.length && at !== undefined && key === undefined && to === undefined)
    return planPrefix(ctx, prefix, at, request);
  const forms = "a key with at most one of at and to, or a prefix that is not empty with at";
  throw new RheaError("INVALID_ARGUMENT", `planRollback: give ${forms}`);
}

export async function planRollback(ctx: CallContext, request: RollbackRequest): Promise<Rollback> {
  const { changes, check } = await plan(ctx, request);
  const { keys, requestBytes } = TRANSACTION_LIMITS;
  if (changes.length > keys) throw tooLarge(`it changes ${changes.length} keys, and ${keys} are allowed`);
  const bytes = changes.reduce((sum, { key, after }) => sum + key.length + (after?.length ?? 0) + OPERATION_BYTES, 0);
  if (bytes > requestBytes) throw tooLarge(`it writes ${bytes} bytes, and ${requestBytes} are allowed`);
  return rollbackOf(ctx, { changes, check });
}

function rollbackOf(ctx: CallContext, { changes, check }: Plan): Rollback {
  return {
    changes,
    filter: (isKept) => rollbackOf(ctx, { changes: changes.filter(isKept), check }),
    async commit(options) {
      if (changes.length === 0) return;
      const transaction = check(createAtomicCalls(ctx).atomic());
      for (const { key, after, ttlMs = Infinity } of changes)
        if (after === undefined) transaction.delete(key);
        else transaction.put(key, after, { ttlMs });
      if ((await transaction.commit(options)).ok) return;
      throw new RheaError("CONDITION_FAILED", "nothing was rolled back, because somebody has written in the meantime");
    },
  };
}
