/** The kinds of replicated rows, which stores, their snapshots and backups share (docs/internals/formats.md). */
import type { KeyRange } from "@rhea/common";

interface RowKind {
  /** The first character of the engine key. Upper case is reserved for other records of stores and snapshots. */
  readonly prefix: Lowercase<string>;
  /** `resolved`: backups hold the rows, and a restore turns them into values. */
  readonly backup: "restored" | "resolved";
}

/** Snapshots hold every kind, and replica digests hash them in this order. */
export const ROW_KINDS = {
  values: { prefix: "d", backup: "restored" },
  /** The rows of etcd keyspaces, each under the start of its region's range. No user's command reaches them. */
  keyspaces: { prefix: "e", backup: "restored" },
  /** The latest version of a key, and an index of the earlier ones. At level 14, all its versions. */
  history: { prefix: "h", backup: "restored" },
  locks: { prefix: "k", backup: "restored" },
  /** What RheaData objects ask of ranges of keys, each under the start of its range. */
  policies: { prefix: "p", backup: "restored" },
  sequences: { prefix: "s", backup: "restored" },
  /** The locks and pending writes of cross-region transactions. */
  intents: { prefix: "t", backup: "resolved" },
  /** One earlier version of a key. */
  versions: { prefix: "v", backup: "restored" },
  /** The records of committed transactions that still have intents, each under its primary key. */
  txnRecords: { prefix: "x", backup: "resolved" },
} as const satisfies Record<string, RowKind>;

/** Key a table by this type, and a new kind of row does not compile until the table has it. */
export type RowPrefix = (typeof ROW_KINDS)[keyof typeof ROW_KINDS]["prefix"];

/** The names of the kinds that a restore writes. */
export type RestoredKind = {
  [Name in keyof typeof ROW_KINDS]: (typeof ROW_KINDS)[Name]["backup"] extends "restored" ? Name : never;
}[keyof typeof ROW_KINDS];

/** The prefixes of the rows that backups treat in one of these ways, ascending. */
export function rowPrefixes(...ways: RowKind["backup"][]): RowPrefix[] {
  const kinds = Object.values(ROW_KINDS).filter(({ backup }) => ways.includes(backup));
  return kinds.map(({ prefix }) => prefix).sort();
}

const VERSIONS = ROW_KINDS.versions.prefix;
const TERMINATOR = "\0\0";

/** Keeps the order of keys, and makes the terminator sort before anything that a longer key continues with. */
const escaped = (key: string): string => (key.includes("\0") ? key.replaceAll("\0", "\0\x01") : key);

/** The engine key of a version's row. All rows of a key lie on the same side of any other key. `slot`: one byte. */
export const versionRowKey = (key: string, slot: number): string =>
  VERSIONS + escaped(key) + TERMINATOR + String.fromCharCode(slot);

/** The user key that an engine key belongs to. It also reverses {@link engineRange} for a bound. Keys are Latin-1. */
export function userKeyOf(engineKey: string): string {
  if (!engineKey.startsWith(VERSIONS)) return engineKey.slice(1);
  const end = engineKey.indexOf(TERMINATOR);
  return engineKey.slice(1, end < 0 ? undefined : end).replaceAll("\0\x01", "\0");
}

/** Where the rows of one kind lie for a range of user keys. An empty `end` is the end of all keys. */
export function engineRange(prefix: string, { start, end }: KeyRange): KeyRange {
  const boundOf = (key: string): string => prefix + (prefix === VERSIONS ? escaped(key) : key);
  return { start: boundOf(start), end: end === "" ? String.fromCharCode(prefix.charCodeAt(0) + 1) : boundOf(end) };
}
