/**
 * Finds the keys that LevelDB reads wrongly, or will after a compaction, because it once compacted beside a snapshot.
 *
 * A get takes the first version that it finds, looking through the tables of level 0 from the newest, and then through
 * the deeper levels. A key's newest version is misplaced if a get finds an older one first, or if the next table of its
 * level holds an older one, which a compaction may leave behind. Any other key is safe: on its way down, its newest
 * version meets and replaces all the others.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readTable, type TableRow, type TableScan } from "./table-reader.js";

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

/** Tables that do not overlap, with the row at which their scan stands. */
interface Run {
  readonly rows: Generator<TableRow, undefined>;
  row: TableRow | undefined;
}

export interface CheckedKey {
  readonly newest: TableRow;
  readonly isMisplaced: boolean;
}

/** Merges all tables, and yields every key in order. Blocking. The tables must not be deleted meanwhile. */
export function* checkKeys(directory: string, tables: readonly Table[], scan: TableScan): Generator<CheckedKey, void> {
  const runs = inLookupOrder(tables).map((run): Run => ({ rows: readRun(directory, run, scan), row: undefined }));
  try {
    for (const run of runs) run.row = run.rows.next().value;
    for (let first = lowestRow(runs); first !== undefined; first = lowestRow(runs)) yield passKey(runs, first);
  } finally {
    for (const { rows } of runs) rows.return(undefined);
  }
}

function inLookupOrder(tables: readonly Table[]): (readonly Table[])[] {
  const overlapping = tables.filter(({ level }) => level === 0).sort((a, b) => b.fileNumber - a.fileNumber);
  const deeper = [...new Set(tables.map(({ level }) => level))].filter((level) => level > 0);
  return [...overlapping.map((table) => [table]), ...deeper.map((one) => tables.filter(({ level }) => level === one))];
}

function* readRun(directory: string, tables: readonly Table[], scan: TableScan): Generator<TableRow, undefined> {
  for (const { fileNumber } of tables) {
    const path = join(directory, String(fileNumber).padStart(6, "0"));
    yield* readTable(existsSync(`${path}.sst`) ? `${path}.sst` : `${path}.ldb`, scan);
  }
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
  for (const run of runs) {
    const isFirstRun = run.row === first;
    for (let { row } = run; row?.key === first.key; row = run.row = run.rows.next().value) {
      if (row.sequence > newest.sequence) newest = row;
      if (isFirstRun && row.table !== first.table) spansTables = true;
    }
  }
  return { newest, isMisplaced: newest !== first || spansTables };
}
