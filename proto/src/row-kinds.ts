/** The kinds of replicated rows, which stores, their snapshots and backups share (docs/internals/formats.md). */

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
  /** The versions of a key, all in one row. */
  history: { prefix: "h", backup: "restored" },
  locks: { prefix: "k", backup: "restored" },
  /** What RheaData objects ask of ranges of keys, each under the start of its range. */
  policies: { prefix: "p", backup: "restored" },
  sequences: { prefix: "s", backup: "restored" },
  /** The locks and pending writes of cross-region transactions. */
  intents: { prefix: "t", backup: "resolved" },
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
