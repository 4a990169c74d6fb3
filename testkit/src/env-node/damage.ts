/** Damages LevelDB's files in place, as a disk does. */
import { closeSync, openSync, readFileSync, truncateSync, writeSync } from "node:fs";
import type { SimRandom } from "../random.js";

const SECTOR = 4_096;

export const DAMAGE_KINDS = ["flipped bit", "zeroed sector", "random bytes", "truncation"] as const;
type DamageKind = (typeof DAMAGE_KINDS)[number];

export function overwrite(path: string, offset: number, bytes: Uint8Array): void {
  const fd = openSync(path, "r+");
  writeSync(fd, bytes, 0, bytes.length, offset);
  closeSync(fd);
}

/**
 * Damages a file that is not empty, and returns the offset. Half of all choices are near its end, where a table has its
 * filter, indexes and footer, and a manifest its last edits.
 */
export function damageFile(path: string, kind: DamageKind, random: SimRandom): number {
  const bytes = readFileSync(path);
  const at = bytes.length - 1 - random.int(Math.min(bytes.length, random.pick([Infinity, Infinity, 2_000, 60])));
  const sector = at - (at % SECTOR);
  switch (kind) {
    case "flipped bit":
      overwrite(path, at, Buffer.of(bytes.readUInt8(at) ^ (1 << random.int(8))));
      return at;
    case "zeroed sector":
      overwrite(path, sector, Buffer.alloc(Math.min(SECTOR, bytes.length - sector)));
      return sector;
    case "random bytes":
      overwrite(path, at, random.bytes(Math.min(16, bytes.length - at)));
      return at;
    case "truncation":
      truncateSync(path, at);
      return at;
  }
}
