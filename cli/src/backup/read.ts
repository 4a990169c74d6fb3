/** `rheactl backup get` and `scan`, which print as `get` and `scan` do. */
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { lastPointWithKey, readKeys, resolvePoint, type ArchivedKey } from "@rhea/backup";
import { scratchFiles } from "@rhea/backup/env-node";
import { RheaError, toLatin1, type KeyRange } from "@rhea/common";
import { optionalNumber, type CommandContext } from "../commands/context.js";
import { printEntries, printValue, rangeOf, type ScanCommandOptions } from "../commands/data.js";
import { rangeOfKey, withReader, type ReadFlags, type Reader } from "./reader.js";

interface PointFlags extends ReadFlags {
  readonly scratchDir?: string;
}

async function openPoint({ cli }: CommandContext, flags: PointFlags, reader: Reader, range: KeyRange, limit: number) {
  const point = await resolvePoint(reader.repository, reader.selector);
  for (const warning of point.warnings) reader.progress.warn(warning);
  const scratch = scratchFiles(resolve(cli.cwd, flags.scratchDir ?? tmpdir()));
  async function* entries(): AsyncGenerator<ArchivedKey> {
    let count = 0;
    for await (const entry of readKeys({ ...reader, scratch }, point, range, flags.keyspace)) {
      if (count === 0) reader.progress.clear();
      yield entry;
      if (++count === limit) return;
    }
  }
  return { point, entries: entries() };
}

/** Throws NOT_FOUND, which says when the key last existed. */
export async function getArchived(context: CommandContext, key: string, flags: PointFlags): Promise<void> {
  const range = rangeOfKey(key);
  await withReader(context, flags, range, async (reader) => {
    const { point, entries } = await openPoint(context, flags, reader, range, 1);
    for await (const { value } of entries) return printValue(context, key, value, flags);
    const last = await lastPointWithKey(reader, point, { key: range.start, keyspace: flags.keyspace });
    throw new RheaError("NOT_FOUND", `restore point ${point.id} has no key ${JSON.stringify(key)}: ${last}`);
  });
}

export async function scanArchived(context: CommandContext, flags: PointFlags & ScanCommandOptions): Promise<void> {
  const { start = "", end = "" } = rangeOf(flags);
  const range = { start: toLatin1(Buffer.from(start)), end: toLatin1(Buffer.from(end)) };
  if (range.end !== "" && range.end < range.start) throw new RheaError("INVALID_ARGUMENT", "--end is before --start");
  const limit = optionalNumber(flags.limit, "--limit") ?? Infinity;
  await withReader(context, flags, range, async (reader) => {
    const { entries } = await openPoint(context, flags, reader, range, limit);
    await printEntries(context, entries, flags);
  });
}
