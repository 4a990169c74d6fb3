/** Writes a LevelDB as release 0.1.0 could leave it, by compacting beside a snapshot. Tests only. */
import { ClassicLevel } from "classic-level";

const TABLE_BYTES = 1 << 20;
/** A row with such a key fills a block, and so ends a table that is nearly full. */
const KEY_BYTES = 6_000;

/** The keys whose versions the compactions have misplaced. They held "old" before they were overwritten or deleted. */
export const FAULTY_KEYS = {
  /** A get finds the old value, because the new version has moved down alone. */
  staleOverwritten: "b".padEnd(KEY_BYTES, "x"),
  staleDeleted: "d".padEnd(KEY_BYTES, "x"),
  /** The two versions are in adjacent tables, which a later compaction can separate. */
  splitOverwritten: "g".padEnd(KEY_BYTES, "x"),
  splitDeleted: "j".padEnd(KEY_BYTES, "x"),
} as const;

/** Opens a database without any of the engine's precautions. */
export async function openUnguarded(directory: string): Promise<ClassicLevel> {
  const level = new ClassicLevel(directory, { maxFileSize: TABLE_BYTES, compression: false });
  await level.open();
  return level;
}

/** Creates a database in which {@link FAULTY_KEYS} are "new" or deleted. */
export async function writeFaultyLevelDb(directory: string): Promise<void> {
  const level = await openUnguarded(directory);
  const flush = (): Promise<void> => level.compactRange("~", "~");
  // A flushed table goes to the deepest level, up to 2, that it can reach without passing an overlapping one. One
  // table for each of these keys in level 2 keeps a compaction from taking in neighbours, and the last goes to level 1.
  for (const key of ["a1", "c0", "c1", "e0", "f1", "h0", "i1", "y", "y"]) {
    await level.put(key, "");
    await flush();
  }
  const snapshot = level.snapshot();
  const [full, nearlyFull] = ["f".repeat(TABLE_BYTES), "f".repeat(TABLE_BYTES - KEY_BYTES / 2)];
  for (const key of Object.values(FAULTY_KEYS)) await level.put(key, "old");
  // The newer version of each key is the last row of a table, and its older version the first row of the next.
  await level
    .batch()
    .put("a1", nearlyFull)
    .put(FAULTY_KEYS.staleOverwritten, "new")
    .put("c0", full)
    .put("c1", nearlyFull)
    .del(FAULTY_KEYS.staleDeleted)
    .put("e0", full)
    .put("f1", nearlyFull)
    .put(FAULTY_KEYS.splitOverwritten, "new")
    .put("h0", full)
    .put("i1", nearlyFull)
    .del(FAULTY_KEYS.splitDeleted)
    .put("z", "")
    .write();
  // Level 2 has nothing at "z", so this stops at level 1.
  await level.compactRange("z", "z");
  for (const key of ["a1", "c1"]) await level.compactRange(key, key);
  await snapshot.close();
  await level.close();
}
