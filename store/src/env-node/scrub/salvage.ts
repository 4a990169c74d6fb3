/** Makes the undamaged rows of a database readable, for the offline tools. */
import { closeSync, openSync, readFileSync, rmSync, writeFileSync, existsSync, readSync } from "node:fs";
import { join } from "node:path";
import { isDamage } from "../leveldb/damage.js";
import { Manifest, logName } from "../leveldb/manifest.js";
import { FOOTER_BYTES, MAGIC, TRAILER_BYTES, decodeBlock, seal, tableName } from "../leveldb/table-format.js";
import { DAMAGE_MARKER } from "./scrub-thread.js";
import { damagedBlocks, type DamagedBlock } from "./verify-table.js";

/**
 * Replaces each damaged table by a copy without the blocks at which LevelDB would fail, and describes the damage.
 * `scratch` must be a copy of the database's directory, whose tables may be symbolic links. Blocking.
 */
export function salvageTables(scratch: string): string[] {
  const marker = join(scratch, DAMAGE_MARKER);
  const found = existsSync(marker) ? [`the store had found damage (${readFileSync(marker, "utf8").trim()})`] : [];
  const manifest = Manifest.find(scratch);
  try {
    manifest?.readWhole();
  } catch (error) {
    if (!isDamage(error)) throw error;
    found.push(`the manifest is damaged (${error.message})`);
    // With the log that it names, the database opens in the state of the last edit that is left.
    if (manifest !== undefined) writeFileSync(join(scratch, logName(manifest.logNumber)), "", { flag: "a" });
  }
  for (const [fileNumber, size] of manifest?.tables ?? []) {
    const name = tableName(fileNumber);
    const blocks = existsSync(join(scratch, name)) ? salvageTable(join(scratch, name), size) : [];
    const what = blocks[0]?.part === "index" ? "its index, which hides all its rows" : `${blocks.length} of its blocks`;
    if (blocks.length > 0) found.push(`table ${name} is damaged in ${what}`);
  }
  return found;
}

function salvageTable(path: string, size: number): DamagedBlock[] {
  const fd = openSync(path, "r");
  try {
    const blocks = [...damagedBlocks(fd, size)];
    if (blocks.length === 0) return [];
    const table = blocks[0]?.part === "index" ? emptyTable(size) : readAround(fd, size, blocks);
    rmSync(path);
    writeFileSync(path, table);
    return blocks;
  } finally {
    closeSync(fd);
  }
}

/** To LevelDB, zeros are a block without rows. Its footer names the first four bytes as both indexes. */
function emptyTable(size: number): Buffer {
  const table = Buffer.alloc(size);
  seal(table.subarray(0, 4 + TRAILER_BYTES));
  table.set([0, 4, 0, 4], size - FOOTER_BYTES);
  table.writeBigUInt64LE(MAGIC, size - 8);
  return table;
}

/** A damaged data block stays if it can be decoded, because each row has a checksum of its own. */
function readAround(fd: number, size: number, damaged: readonly DamagedBlock[]): Buffer {
  const table = Buffer.alloc(size);
  let at = 0;
  for (const { offset, length, part } of damaged) {
    readSync(fd, table, at, offset - at, at);
    at = offset + length;
    const block = table.subarray(offset, at);
    try {
      // LevelDB ignores a filter that begins beyond its own end.
      if (part === "filter") block.fill(0xff, 0, length - TRAILER_BYTES);
      else decodeBlock(block.subarray(0, readSync(fd, block, 0, length, offset)), "");
    } catch (error) {
      if (!isDamage(error)) throw error;
      block.fill(0);
    }
    seal(block);
  }
  readSync(fd, table, at, size - at, at);
  return table;
}
