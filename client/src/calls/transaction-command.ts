/** Sends checks, gets, puts and deletes as one CMD_TRANSACTION. */
import { RheaError, toLatin1 } from "@rhea/common";
import { CommandKind, TxnOp, type CommandResult, type KeyValueInit } from "@rhea/proto";
import { encodeKey, encodeValue, quoteKey, type Key, type Value } from "../keys.js";
import { ttlOf, type CallOptions, type WriteOptions } from "../options.js";
import { parseVersion, versionsUnsupported, type ParsedVersion } from "../version.js";
import { crossRegionOperation } from "./atomic-command.js";
import { submit, type CallContext, type CommandBody } from "./call-context.js";

/** One operation. `version` stands in for the `revision` of a TXN_CHECK_REVISION. */
export type TransactionEntry = KeyValueInit & {
  readonly key: Buffer;
  readonly ops: TxnOp;
  readonly version?: ParsedVersion;
};

/** No value has this revision. */
const NO_REVISION = 0;
/** How a build of feature level 8 refuses the checks that came later. */
const UNKNOWN_OPS = "is not a set of TxnOp";

export const isWrite = ({ ops }: TransactionEntry): boolean => ops === TxnOp.TXN_PUT || ops === TxnOp.TXN_DELETE;

export function putOf(key: Key, value: Value, options: WriteOptions | undefined): TransactionEntry {
  return { ops: TxnOp.TXN_PUT, key: encodeKey(key), value: encodeValue(value), ttlMs: ttlOf(options) };
}

export const deleteOf = (key: Key): TransactionEntry => ({ ops: TxnOp.TXN_DELETE, key: encodeKey(key) });

/** The check that a key has a version, or with null, is absent. Throws INVALID_ARGUMENT, naming `path`. */
export function versionCheck(key: Buffer, version: unknown, path: string): TransactionEntry {
  if (version === null) return { key, ops: TxnOp.TXN_CHECK };
  return { key, ops: TxnOp.TXN_CHECK_REVISION, version: parseVersion(version, path) };
}

/** The revision that a version stands for in this cluster, whose id is known once any route is. */
export function revisionIn({ cluster }: CallContext, { clusterId, revision }: ParsedVersion): number {
  return clusterId === cluster.clusterId ? revision : NO_REVISION;
}

/** `name`: of the call, for error messages. */
export function sendTransaction(
  ctx: CallContext,
  name: string,
  entries: readonly TransactionEntry[],
  options: CallOptions | undefined,
): Promise<CommandResult> {
  const command = (): CommandBody => ({
    kind: CommandKind.CMD_TRANSACTION,
    entries: entries.map((entry) => (entry.version ? { ...entry, revision: revisionIn(ctx, entry.version) } : entry)),
  });
  const call = { name, keys: entries.map(({ key }) => toLatin1(key)), command, isReadOnly: !entries.some(isWrite) };
  return new Promise((resolve, reject) => {
    const fail = (error: RheaError): void =>
      reject(error.message.includes(UNKNOWN_OPS) ? versionsUnsupported(error) : error);
    submit(ctx, crossRegionOperation(ctx, call, { resolve, reject: fail }), options);
  });
}

/** Makes one write if its key has `options.version`, and otherwise rejects with CONDITION_FAILED. */
export async function writeIfVersion(
  ctx: CallContext,
  name: string,
  makeWrite: () => TransactionEntry,
  options: CallOptions & { readonly version?: unknown },
): Promise<CommandResult> {
  const [write, { version }] = [makeWrite(), options];
  const check = versionCheck(write.key, version, `${name}: options.version`);
  const result = await sendTransaction(ctx, name, [check, write], options);
  if (result.applied) return result;
  const problem = typeof version === "string" ? `does not have version ${version}` : "exists";
  throw new RheaError("CONDITION_FAILED", `${name}: key ${quoteKey(write.key)} ${problem}, so nothing was written`);
}
