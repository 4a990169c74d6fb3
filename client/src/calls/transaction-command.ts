/**
 * Sends checks, gets, puts and deletes as one CMD_TRANSACTION. A version or range token of another cluster must never
 * match, even if the revisions agree, so it is replaced by a value that fails its check. The command is therefore built
 * only after the route lookup, when this cluster's id is known.
 */
import { RheaError, quoteKey, toLatin1 } from "@rhea/common";
import { CommandKind, RangeDigest, TxnOp, highestKeyOf, isRangeCheck } from "@rhea/proto";
import type { CommandResult, KeyValueInit } from "@rhea/proto";
import { encodeKey, encodeValue, type Key, type Value } from "../keys.js";
import { ttlOf, type CallOptions, type TtlOptions } from "../options.js";
import { encodeVersion, parseVersion, type ParsedVersion, type Version } from "../version.js";
import { crossRegionOperation } from "./atomic-command.js";
import { idempotencyOf, submit, type CallContext, type CommandBody } from "./call-context.js";

/** One operation. `version` stands in for the `revision` of a TXN_CHECK_REVISION. */
export type TransactionEntry = KeyValueInit & {
  readonly key: Buffer;
  readonly ops: TxnOp;
  readonly version?: ParsedVersion;
  /** For the check of a range token: the cluster that issued it. */
  readonly clusterId?: number;
  /** For a put: stands in for TXN_KEEP_TTL. */
  readonly keepsTtl?: boolean | undefined;
};

/** No value has this revision. */
const NO_REVISION = 0;
/** No range has this digest. */
const NO_DIGEST = Buffer.alloc(RangeDigest.BYTES, 0xff);

export const isWrite = ({ ops }: TransactionEntry): boolean => ops === TxnOp.TXN_PUT || ops === TxnOp.TXN_DELETE;

export function putOf(key: Key, value: Value, options: TtlOptions | undefined): TransactionEntry {
  const [ttlMs, keepsTtl] = [ttlOf(options), options?.keepTtl === true];
  if (keepsTtl && ttlMs !== undefined)
    throw new RheaError("INVALID_ARGUMENT", "put: keepTtl and ttlMs are mutually exclusive");
  return { ops: TxnOp.TXN_PUT, key: encodeKey(key), value: encodeValue(value), ttlMs, keepsTtl };
}

export const deleteOf = (key: Key): TransactionEntry => ({ ops: TxnOp.TXN_DELETE, key: encodeKey(key) });

/** The check that a key has a version, or with null, is absent. Throws INVALID_ARGUMENT, naming `path`. */
export function versionCheck(key: Buffer, version: unknown, path: string): TransactionEntry {
  if (version === null) return { key, ops: TxnOp.TXN_CHECK };
  return { key, ops: TxnOp.TXN_CHECK_REVISION, version: parseVersion(version, path) };
}

/** The check that a key exists, and expires within `ttlMs`. */
export const ttlCheck = (key: Buffer, ttlMs: number): TransactionEntry => ({ ops: TxnOp.TXN_CHECK_TTL, key, ttlMs });

/** The revision that a version stands for in this cluster, whose id is known once any route is. */
export function revisionIn({ cluster }: CallContext, { clusterId, revision }: ParsedVersion): number {
  return clusterId === cluster.clusterId ? revision : NO_REVISION;
}

/** The version for a revision in a transaction's result, if it has one. */
export function versionIn({ cluster }: CallContext, revision = NO_REVISION): Version | undefined {
  return revision === NO_REVISION ? undefined : encodeVersion(cluster.clusterId, revision);
}

/** The number of distinct keys, apart from ranges. */
export function keyCountOf(entries: readonly TransactionEntry[]): number {
  return new Set(entries.filter((entry) => !isRangeCheck(entry)).map(({ key }) => toLatin1(key))).size;
}

function toWire(ctx: CallContext, entry: TransactionEntry): KeyValueInit {
  if (entry.keepsTtl === true) return { ...entry, ops: entry.ops | TxnOp.TXN_KEEP_TTL };
  if (entry.version) return { ...entry, revision: revisionIn(ctx, entry.version) };
  const { clusterId = ctx.cluster.clusterId } = entry;
  return clusterId === ctx.cluster.clusterId ? entry : { ...entry, expect: NO_DIGEST };
}

/**
 * `name`: of the call, for error messages. The entries must be sent one for one and in order, because callers match the
 * result's `failedEntry`, values and revisions to them by position.
 */
export function sendTransaction(
  ctx: CallContext,
  name: string,
  entries: readonly TransactionEntry[],
  options: CallOptions | undefined,
  withRevisions = false,
): Promise<CommandResult> {
  const command = (): CommandBody => ({
    kind: CommandKind.CMD_TRANSACTION,
    entries: entries.map((entry) => toWire(ctx, entry)),
    withRevisions,
  });
  const keys = entries.map((entry) => toLatin1(highestKeyOf(entry)));
  const call = { name, keys, command, isReadOnly: !entries.some(isWrite) && idempotencyOf(options) === undefined };
  return new Promise((resolve, reject) => {
    submit(ctx, crossRegionOperation(ctx, call, { resolve, reject }), options);
  });
}

/** Makes one write. With `options.version`, rejects with CONDITION_FAILED unless its key has that version. */
export async function writeInTransaction(
  ctx: CallContext,
  name: string,
  makeWrite: () => TransactionEntry,
  options: CallOptions & { readonly version?: unknown },
): Promise<CommandResult> {
  const [write, { version }] = [makeWrite(), options];
  if (!("version" in options)) return sendTransaction(ctx, name, [write], options);
  const check = versionCheck(write.key, version, `${name}: options.version`);
  const result = await sendTransaction(ctx, name, [check, write], options);
  if (result.applied) return result;
  const problem = typeof version === "string" ? `does not have version ${version}` : "exists";
  throw new RheaError("CONDITION_FAILED", `${name}: key ${quoteKey(write.key)} ${problem}, so nothing was written`);
}
