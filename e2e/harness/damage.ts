/** Damages LevelDB's tables as a disk does. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { openLevelKv } from "@rhea/store/env-node";
import { overwrite } from "@rhea/testkit";

const SECTOR = 4_096;

/** Moves the rows of a stopped engine from its log into a table. */
export async function flushTables(directory: string): Promise<void> {
  await (await openLevelKv({ directory })).close();
}

/** Zeroes the middle sector of the largest table, in place. */
export function zeroSector(directory: string): void {
  const tables = readdirSync(directory).flatMap((name) => (name.endsWith(".ldb") ? join(directory, name) : []));
  const [path = ""] = tables.sort((a, b) => statSync(b).size - statSync(a).size);
  const { size } = statSync(path);
  const offset = SECTOR * Math.floor(size / 2 / SECTOR);
  overwrite(path, offset, Buffer.alloc(Math.min(SECTOR, size - offset)));
}
