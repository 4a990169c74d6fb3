/**
 * Finds the keys that LevelDB reads wrongly, or will after a compaction, because it once compacted beside a snapshot.
 *
 * A get takes the first version that it finds, looking through the tables of level 0 from the newest, and then through
 * the deeper levels. A key's newest version is misplaced if a get finds an older one first, or if the next table of its
 * level holds an older one, which a compaction may leave behind. Any other key is safe: on its way down, its newest
 * version meets and replaces all the others.
 */
import { join } from "node:path";
import { tableName, type TableRow } from "./table-format.js";
import { readTable, type TableScan } from "./table-reader.js";

export interface Table {
  readonly level: number;
  readonly fileNumber: number;
  readonly bytes: number;
}

/** Parses LevelDB's listing of its tables. Those of a level above 0 are in key order. */
export function parseTables(description: string): Table[] {
  const tables: Table[] = [];
  let level = 0;
  for (const [, heading, fileNumber, bytes] of description.matchAll(/^(?:--- level (\d+) ---| (\d+):(\d+)\[)/gm)) {
    if (heading !== undefined) level = Number(heading);
    else tables.push({ level, fileNumber: Number(fileNumber), bytes: Number(bytes) });
  }
  return tables;
}

/** A scan of tables that do not overlap. */
class Run {
  readonly #rows: Generator<TableRow, undefined>;
  row: TableRow | undefined;
  /** Whether damaged rows were skipped just before `row`. */
  followsDamage = false;

  constructor(directory: string, tables: readonly Table[], scan: TableScan) {
    const onDamaged = (path: string): void => {
      this.followsDamage = true;
      scan.onDamaged(path);
    };
    this.#rows = (function* (): Generator<TableRow, undefined> {
      for (const table of tables)
        yield* readTable(join(directory, tableName(table.fileNumber)), { ...scan, onDamaged });
    })();
  }

  advance(): TableRow | undefined {
    this.followsDamage = false;
    return (this.row = this.#rows.next().value);
  }

  close(): void {
    this.#rows.return(undefined);
  }
}

export interface CheckedKey {
  readonly newest: TableRow;
  /** False also if a damaged block may hold a newer version. */
  readonly isMisplaced: boolean;
}

/** Merges all tables, and yields every key in order. Blocking. The tables must not be deleted meanwhile. */
export function* checkKeys(directory: string, tables: readonly Table[], scan: TableScan): Generator<CheckedKey, void> {
  const runs = inLookupOrder(tables).map((run) => new Run(directory, run, scan));
  try {
    for (const run of runs) run.advance();
    for (let first = lowestRow(runs); first !== undefined; first = lowestRow(runs)) yield passKey(runs, first);
  } finally {
    for (const run of runs) run.close();
  }
}

function inLookupOrder(tables: readonly Table[]): (readonly Table[])[] {
  const overlapping = tables.filter(({ level }) => level === 0).sort((a, b) => b.fileNumber - a.fileNumber);
  const deeper = [...new Set(tables.map(({ level }) => level))].filter((level) => level > 0);
  return [...overlapping.map((table) => [table]), ...deeper.map((one) => tables.filter(({ level }) => level === one))];
}

/** The version that a get would find of the lowest key that is left. */
function lowestRow(runs: readonly Run[]): TableRow | undefined {
  let lowest: TableRow | undefined;
  for (const { row } of runs) if (row !== undefined && (lowest === undefined || row.key < lowest.key)) lowest = row;
  return lowest;
}

/** Advances all runs past the key of `first`. */
function passKey(runs: readonly Run[], first: TableRow): CheckedKey {
  let newest = first;
  let spansTables = false;
  let isUncertain = false;
  for (const run of runs) {
    isUncertain ||= run.followsDamage;
    const isFirstRun = run.row === first;
    for (let { row } = run; row?.key === first.key; row = run.advance()) {
      if (row.sequence > newest.sequence) newest = row;
      if (isFirstRun && row.table !== first.table) spansTables = true;
    }
  }
  return { newest, isMisplaced: !isUncertain && (newest !== first || spansTables) };
}
