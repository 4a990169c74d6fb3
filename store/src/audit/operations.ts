/**
 * How each kind of command and read appears in the audit log. A kind without a row does not compile. The log may name
 * keys, but never values or the arguments of a procedure or handler.
 */
import type { AuditTarget } from "@rhea/common";
import { CommandKind, ReadKind, isRangeCheck, type Command, type Read, type ReadResultInit } from "@rhea/proto";
import { ruleOf } from "../region/commands/table.js";
import { isWrite } from "../region/transactions/operations.js";
import { decodeCut } from "../snapshot-reads/decode-cut.js";

/**
 * When a client's command gets a line. A transaction without writes counts as a read instead. Clients are always denied
 * the store's own kinds.
 */
export const COMMANDS: Readonly<Record<keyof typeof CommandKind, "always" | "if denied">> = {
  CMD_PUT: "always",
  CMD_PUT_IF_ABSENT: "always",
  CMD_GET_AND_PUT: "always",
  CMD_COMPARE_AND_PUT: "always",
  CMD_COMPARE_AND_PUT_ALL: "always",
  CMD_COMPARE_AND_WRITE_ALL: "always",
  CMD_MERGE: "always",
  CMD_PUT_LIST: "always",
  CMD_PUT_EACH: "always",
  CMD_DELETE: "always",
  CMD_DELETE_LIST: "always",
  CMD_DELETE_RANGE: "always",
  CMD_GET_SEQUENCE: "always",
  CMD_RESET_SEQUENCE: "always",
  CMD_LOCK: "always",
  CMD_UNLOCK: "always",
  CMD_BREAK_LOCK: "always",
  CMD_EXECUTE: "always",
  CMD_INVOKE: "always",
  CMD_TRANSACTION: "always",
  CMD_SET_POLICY: "always",
  CMD_PURGE_HISTORY: "always",
  CMD_RESTORE_POLICY: "always",
  CMD_FINISH_POLICIES: "always",
  CMD_RESTORE_HISTORY: "always",
  CMD_RAISE: "always",
  CMD_RAISE_SEQUENCES: "always",
  CMD_FENCE: "always",
  CMD_MIRROR: "always",
  CMD_KEEP_LEASE: "if denied",
  CMD_RENEW: "if denied",
  CMD_CLAIM: "if denied",
  CMD_NONE: "if denied",
  CMD_NOOP: "if denied",
  CMD_SPLIT: "if denied",
  CMD_MERGE_PREPARE: "if denied",
  CMD_MERGE_COMMIT: "if denied",
  CMD_MERGE_ROLLBACK: "if denied",
  CMD_MERGE_RESERVE: "if denied",
  CMD_MERGE_REFUSE: "if denied",
  CMD_MERGE_RELEASE: "if denied",
  CMD_VERIFY: "if denied",
  CMD_QUARANTINE: "if denied",
  CMD_EXPIRE_SESSIONS: "if denied",
  CMD_SWEEP: "if denied",
  CMD_TRIM_HISTORY: "if denied",
  CMD_KEEP_CHANGES: "if denied",
  CMD_KEYSPACE: "if denied",
};

const oneKey = ({ key }: Pick<Read, "key">): AuditTarget => ({ keys: [key] });
const manyKeys = ({ keys }: Read): AuditTarget => ({ keys });
const range = ({ key, endKey }: Pick<Read, "key" | "endKey">) => ({ ranges: [{ start: key, end: endKey }] });

function partsOfCut({ snapshot }: Read): AuditTarget {
  const parts = (snapshot === null ? undefined : decodeCut(snapshot.cut))?.parts ?? [];
  const ranges = parts.flatMap((part) => (part.keys.length === 0 ? range(part).ranges : []));
  return { keys: parts.flatMap(({ keys }) => keys), ranges };
}

/** Where a read has its keys. */
export const READS: Readonly<Record<keyof typeof ReadKind, (read: Read) => AuditTarget>> = {
  READ_NONE: oneKey,
  READ_GET: oneKey,
  READ_CONTAINS_KEY: oneKey,
  READ_LATEST_SEQUENCE: oneKey,
  READ_LOCK: oneKey,
  READ_WATCH_LOCK: oneKey,
  READ_RESERVE: oneKey,
  READ_TTL: oneKey,
  READ_MULTI_GET: manyKeys,
  READ_GET_EACH: manyKeys,
  READ_RESERVED_KEYS: manyKeys,
  READ_SCAN: range,
  READ_REVERSE_SCAN: range,
  READ_SCAN_SEQUENCES: range,
  READ_SCAN_LOCKS: range,
  READ_USAGE: range,
  READ_HISTORY: oneKey,
  READ_SCAN_HISTORY: range,
  READ_POLICY: range,
  READ_FENCE: oneKey,
  READ_ROWS: range,
  READ_CHANGES: range,
  READ_SNAPSHOT: partsOfCut,
};

export type Described = AuditTarget & { readonly operation: string };

/** An operation that cannot be decoded, or is of an unknown kind. */
export const INVALID: Described = { operation: "invalid" };

/** Operations are named as in the metrics. */
function byKind<Name extends string, Row>(kinds: Record<Name, number>, rows: Record<Name, Row>) {
  const operationOf = (name: Name): string => name.replace(/^[A-Z]+_/, "").toLowerCase();
  const names = Object.keys(rows) as Name[];
  return new Map<number, { operation: string; row: Row }>(
    names.map((name) => [kinds[name], { operation: operationOf(name), row: rows[name] }]),
  );
}
const COMMAND_ROWS = byKind(CommandKind, COMMANDS);
const READ_ROWS = byKind(ReadKind, READS);

export const rowsIn = ({ packed, entries }: ReadResultInit): number | undefined => packed?.count ?? entries?.length;

/** The page size of `rheactl export`. */
const BULK_ROWS = 1_000;

/** Whether it is a scan that asks for or returns many rows, or has no limit and fills a page. */
export function isBulkRead({ kind, limit }: Read, result: ReadResultInit): boolean {
  if (kind !== ReadKind.READ_SCAN && kind !== ReadKind.READ_REVERSE_SCAN && kind !== ReadKind.READ_SCAN_HISTORY)
    return false;
  return Math.max(limit, rowsIn(result) ?? 0) >= BULK_ROWS || (limit === 0 && result.more === true);
}

/** The keys that a transaction reads or checks without writing them. Undefined if there are none. */
export function describeReadsOf(command: Command): Described | undefined {
  if (command.kind !== CommandKind.CMD_TRANSACTION) return undefined;
  const entries = command.entries.filter((entry) => !isWrite(entry));
  return entries.length === 0 ? undefined : { operation: "transaction", ...keysOf({ ...command, entries }) };
}

/** Throws for a malformed read. */
export function describeRead(read: Read): Described {
  const known = READ_ROWS.get(read.kind);
  return known === undefined ? INVALID : { operation: known.operation, ...known.row(read) };
}

/** Undefined if it gets no line. A transaction lists the keys that it writes, or all if it was denied. */
export function describeCommand(command: Command, isDenied: boolean): Described | undefined {
  const known = COMMAND_ROWS.get(command.kind);
  if (known === undefined) return INVALID;
  const { operation, row } = known;
  if (!isDenied && row === "if denied") return undefined;
  if (!isDenied && command.kind === CommandKind.CMD_TRANSACTION) {
    const keys = command.entries.filter(isWrite).map(({ key }) => key);
    return keys.length === 0 ? undefined : { operation, keys };
  }
  return { operation, ...keysOf(command), details: detailsOf(command) };
}

function keysOf(command: Command): AuditTarget {
  switch (ruleOf(command).keys) {
    case "key":
      return oneKey(command);
    case "entries":
      return {
        keys: command.entries.filter((entry) => !isRangeCheck(entry)).map(({ key }) => key),
        ranges: command.entries.filter(isRangeCheck).map(({ key, value }) => ({ start: key, end: value })),
      };
    case "range":
      return range(command);
    case "none":
      return {};
  }
}

function detailsOf({ procedure, handler, ttlMs }: Command): AuditTarget["details"] {
  if (handler !== "") return { handler };
  if (procedure !== null) return { procedure: procedure.name, version: procedure.version };
  return ttlMs === 0 ? undefined : { ttlMs };
}
