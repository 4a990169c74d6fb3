/**
 * Repairs a database that release 0.1.0 has written, which compacted beside snapshots. Each misplaced row is written
 * again, as a put or a delete. The new version lies above all others and replaces them on its way down.
 *
 * The repair changes no key's latest value and needs no copy of the data, so it can be interrupted at any step, and
 * the next start continues it. Compacting would not do instead: it can drop a tombstone and keep the value below it.
 */
import { fromLatin1, replaceFile } from "@rhea/common";
import { nodeClock, nodeDisk, nodeScheduler } from "@rhea/common/env-node";
import { createYielder } from "../../base/time-slices.js";
import { Database, type FaultListener, type Tuning } from "./database.js";
import { openError } from "./errors.js";
import { readIfPresent } from "./files.js";
import { checkKeys } from "./misplaced-rows.js";
import { openRepairSource } from "./repair-source.js";
import type { TableRow } from "./table-format.js";

/**
 * A copy of CURRENT, followed during a repair by ">" and the key at which it continues. Every open changes CURRENT, so
 * a rollback to 0.1.0 invalidates this file.
 */
const MARKER = "CHECKED";
const UNFINISHED = ">";
const REPORT_MS = 5_000;
const KEYS_PER_CLOCK_CHECK = 64;

export interface RepairProgress {
  /** How much of the tables has been checked, from 0 to 1. It is 1 only in the last report. */
  readonly doneRatio: number;
  readonly tableBytes: number;
  /** The keys that this process has written again. */
  readonly repairedKeys: number;
}

/** Called when a repair begins, every five seconds, and when it ends. */
export type RepairListener = (progress: RepairProgress) => void;

/** Opens a database, and repairs it unless it is known to be in order. Throws as {@link Database.open} does. */
export async function openRepaired(
  directory: string,
  tuning: Tuning,
  onRepair?: RepairListener,
  onFault?: FaultListener,
): Promise<Database> {
  let database: Database | undefined;
  try {
    const fromKey = await firstUncheckedKey(directory);
    database = await Database.open(directory, tuning, onFault);
    // At once, because opening can start a compaction.
    if (fromKey !== undefined) await repair(database, fromKey, onRepair);
    await writeMarker(directory, "");
    return database;
  } catch (error) {
    await database?.close();
    throw openError(directory, error);
  }
}

/** Undefined if all keys are in order. */
async function firstUncheckedKey(directory: string): Promise<string | undefined> {
  const [marker = "", current] = await Promise.all([MARKER, "CURRENT"].map((name) => readIfPresent(directory, name)));
  if (current === undefined || marker === current) return undefined;
  return marker.startsWith(current + UNFINISHED) ? marker.slice(current.length + UNFINISHED.length) : "";
}

/** This also syncs the directory, which LevelDB does not after it has replaced CURRENT. */
async function writeMarker(directory: string, suffix: string): Promise<void> {
  const current = (await readIfPresent(directory, "CURRENT")) ?? "";
  await replaceFile(nodeDisk, directory, MARKER, fromLatin1(current + suffix));
}

/** The tables hold all rows, because opening has flushed the log. */
async function repair(database: Database, fromKey: string, onRepair?: RepairListener): Promise<void> {
  const { directory } = database;
  const source = await openRepairSource(database, fromKey !== "");
  const { tables } = source;
  const tableBytes = tables.reduce((sum, { bytes }) => sum + bytes, 0);
  let [passedBytes, keys, repairedKeys, reportedMs] = [0, 0, 0, -Infinity];
  const report = (doneRatio: number): void => {
    reportedMs = nodeClock.monotonicMs();
    onRepair?.({ doneRatio, tableBytes, repairedKeys });
  };
  const onBlock = (bytes: number): void => void (passedBytes += bytes);
  // Only the offline tools open damaged tables, and they report them.
  const scan = { fromKey, onBlock, onDamaged: (): void => undefined };
  const maybeYield = createYielder(nodeClock, nodeScheduler);
  try {
    if (tables.every(({ level }) => level === 0)) return; // no compaction has written any of them
    for (const { newest, isMisplaced } of checkKeys(source.directory, tables, scan)) {
      if (isMisplaced || keys++ % KEYS_PER_CLOCK_CHECK === 0) {
        await maybeYield();
        if (nodeClock.monotonicMs() - reportedMs >= REPORT_MS) {
          await writeMarker(directory, UNFINISHED + newest.key);
          report(Math.min(passedBytes / tableBytes, 0.99));
        }
      }
      if (!isMisplaced) continue;
      await rewrite(database, newest);
      repairedKeys++;
    }
    report(1);
  } finally {
    // Also after an error, which may be a disk that needs the space.
    await source.close();
  }
}

function rewrite(database: Database, { key, isDeletion, block, valueStart, valueEnd }: TableRow): Promise<void> {
  const batch = database.batch();
  if (isDeletion) batch.delete(key);
  else batch.put(key, block.subarray(valueStart, valueEnd));
  return database.write(batch, { sync: true });
}
