/**
 * Scans a stopped store's log for commands that a region accepted for keys outside its range. Clients notice such a
 * command only if they retry it, so this finds the bug about fifty times as often.
 */
import { readFileSync } from "node:fs";
import { nodeDisk } from "@rhea/common/env-node";
import { Command, EntryPayload } from "@rhea/proto";
import { readLog } from "@rhea/raft/offline";

export interface LogFindings {
  readonly commands: number;
  readonly splits: number;
  /** Commands that were checked for a version of their region to which the key did not belong. */
  readonly stray: readonly string[];
}

/** The end of a region's range since a split that stands in the log. */
interface End {
  readonly key: string;
  readonly version: number;
}

/** Reads the log in `directory`, also what is not needed any more; its store must be stopped. */
export async function findStrayCommands(directory: string): Promise<LogFindings> {
  const found = { commands: 0, splits: 0, stray: [] as string[] };
  const ends = new Map<number, End>();
  let segment = { path: "", bytes: Buffer.alloc(0) };
  for await (const item of readLog(nodeDisk, directory)) {
    if (item.item !== "frame") continue;
    if (item.path !== segment.path) segment = { path: item.path, bytes: readFileSync(item.path) };
    for (const { kind, groupId, offset, bytes, entry } of item.records) {
      if (kind !== "entry" || entry?.type !== "normal" || entry.dataBytes === 0) continue;
      const end = offset + bytes;
      const data = segment.bytes.subarray(end - entry.dataBytes, end);
      const { version, commands } = EntryPayload.decode(data.subarray(1)); // after the format's number
      for (const command of commands.map((one) => Command.decode(one))) {
        found.commands++;
        const before = ends.get(groupId);
        if (command.split !== null) {
          found.splits++;
          const key = latin1(command.split.splitKey);
          if (before === undefined || key < before.key) ends.set(groupId, { key, version: version + 1 });
        } else if (before !== undefined && version >= before.version) {
          // Under an older version it is refused by every replica.
          const outside = keysOf(command).find((key) => key >= before.key);
          if (outside === undefined) continue;
          found.stray.push(`region ${groupId}, entry ${entry.index}: takes ${outside}, and ends at ${before.key}`);
        }
      }
    }
  }
  return found;
}

const keysOf = ({ key, entries }: Command) =>
  entries.length > 0 ? entries.map((one) => latin1(one.key)) : [latin1(key)];
const latin1 = (bytes: Uint8Array) => Buffer.from(bytes).toString("latin1");
