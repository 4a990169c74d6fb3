/**
 * The tables that a repair reads: those that release 0.1.0 left. LevelDB cannot be told not to compact, and a
 * compaction can drop a misplaced tombstone before the repair has reached it. Hard links therefore keep the tables,
 * also across a kill.
 */
import { link, mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { replaceFile } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import type { KvIterator } from "../../kv/engine.js";
import type { Database } from "./database.js";
import { readIfPresent } from "./files.js";
import { parseTables, type Table } from "./misplaced-rows.js";
import { tableName } from "./table-format.js";

const LINK_DIRECTORY = "repair";
/** LevelDB's listing of the linked tables. It is written last. */
const LISTING = "TABLES";

export interface RepairSource {
  readonly directory: string;
  readonly tables: readonly Table[];
  /** Lets the tables go. */
  close(): Promise<void>;
}

/** Lists the current tables. They stay on disk until `pin` is closed. */
export function pinTables(database: Database): { readonly listing: string; readonly pin: KvIterator } {
  for (;;) {
    const listing = database.describeTables();
    const pin = database.iterate({ start: "", end: "" });
    if (database.describeTables() === listing) return { listing, pin };
    void pin.close();
  }
}

/**
 * Call it as soon as the database is open. With `isResumed`, nothing but a repair may have written to the database
 * since the links were made.
 */
export async function openRepairSource(database: Database, isResumed: boolean): Promise<RepairSource> {
  const { listing, pin } = pinTables(database);
  const links = join(database.directory, LINK_DIRECTORY);
  const removeLinks = (): Promise<void> => rm(links, { recursive: true, force: true });
  const earlier = isResumed ? await readIfPresent(links, LISTING) : undefined;
  const tables = parseTables(earlier ?? listing);
  if (earlier === undefined) {
    await removeLinks();
    try {
      await mkdir(links);
      for (const name of tables.map(({ fileNumber }) => tableName(fileNumber)))
        await link(join(database.directory, name), join(links, name));
      await nodeDisk.syncDir(links);
      await replaceFile(nodeDisk, links, LISTING, Buffer.from(listing));
    } catch {
      // Not every file system has hard links. The pin keeps the tables for this process.
      await removeLinks();
      return { directory: database.directory, tables, close: () => pin.close() };
    }
  }
  await pin.close();
  return {
    directory: links,
    tables,
    close: async () => {
      await rm(join(links, LISTING));
      await nodeDisk.syncDir(links);
      await removeLinks();
    },
  };
}
