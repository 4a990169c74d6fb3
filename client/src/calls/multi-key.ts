/** Calls on lists of keys and on ranges. */
import { RheaError } from "@rhea/common";
import { CommandKind, LIMITS, ReadKind, type KeyValueInit, type KvResult } from "@rhea/proto";
import { detach, encodeKey, encodeRange, encodeValue, type Key, type Value } from "../keys.js";
import { ttlOf, type CallOptions, type ReadOptions, type WriteOptions } from "../options.js";
import { readModeOf } from "../read-mode.js";
import { fanOut, type FanOutWork, type Piece } from "./fan-out.js";
import { commandResult, readResult, type Kit } from "./kit.js";
import { inOneRegion } from "./one-region.js";
import { WriteRecord } from "./partial-write.js";

/** A key with the value to write. */
export interface PutEntry {
  readonly key: Key;
  readonly value: Value;
}

/** A key, the value it must have (undefined: it must be absent) and the one it gets (undefined: it is deleted). */
export interface CompareAndPutEntry {
  readonly key: Key;
  readonly expect?: Value | undefined;
  readonly update: Value | undefined;
}

/** The calls on several keys, as RheaClient documents them. */
export interface MultiKeyCalls {
  /** Values in the order of `keys`, undefined where a key is absent. Linearizable per key; no snapshot over all of them. */
  multiGet(keys: readonly Key[], options?: ReadOptions): Promise<(Buffer | undefined)[]>;
  /** Writes all entries, atomically per region, not across. Rejects with `PartialWriteError` if any part failed. */
  putAll(entries: readonly PutEntry[], options?: WriteOptions): Promise<void>;
  /** Deletes all keys, atomically per region, not across. Rejects with `PartialWriteError` if any part failed. */
  deleteAll(keys: readonly Key[], options?: CallOptions): Promise<void>;
  /** Deletes [start, end), atomically per region, not across. An absent bound is the end of the keyspace. */
  deleteRange(start: Key | undefined, end: Key | undefined, options?: CallOptions): Promise<void>;
  /**
   * Writes all updates if all expectations hold, and says whether it did. All keys must lie in one region, else INVALID_ARGUMENT.
   * `perRegion`: decides and writes region by region instead; true only if all of them did.
   */
  compareAndPutAll(
    entries: readonly CompareAndPutEntry[],
    options?: WriteOptions & { readonly perRegion?: boolean },
  ): Promise<boolean>;
}

interface KeyPiece extends Piece {
  readonly index: number;
  readonly key: Buffer;
}
interface EntryPiece extends Piece {
  readonly entry: KeyValueInit;
}
type RangePiece = Piece & { readonly end: string };

function toPiece(entry: KeyValueInit & { readonly key: Buffer }, index: number): EntryPiece {
  return { index, start: entry.key.toString("latin1"), entry };
}

async function multiGet(kit: Kit, keys: readonly Key[], options?: ReadOptions): Promise<(Buffer | undefined)[]> {
  const pieces: KeyPiece[] = keys.map((given, index) => {
    const key = encodeKey(given);
    return { index, key, start: key.toString("latin1") };
  });
  const values = new Array<Buffer | undefined>(keys.length).fill(undefined);
  const { stale, maxStalenessMs, isStale, prefers } = readModeOf(options, kit.options.readFrom);
  const failures = await fanOut<KeyPiece>(
    kit,
    pieces,
    {
      name: "multiGet",
      isStale,
      prefers,
      maxPieces: LIMITS.readKeys,
      read: (part) => ({ kind: ReadKind.READ_MULTI_GET, keys: part.map(({ key }) => key), stale, maxStalenessMs }),
      onAnswer(part, result) {
        const found = new Map<string, Buffer>();
        for (const { key, value } of readResult(result).entries) {
          found.set(Buffer.from(key).toString("latin1"), detach(value));
        }
        for (const { index, start } of part) values[index] = found.get(start);
      },
    },
    options,
  );
  if (failures[0] !== undefined) throw failures[0].error;
  return values;
}

/** Writes region by region, and says whether all of them applied their part. Throws PartialWriteError. */
async function writeInParts<P extends Piece>(
  kit: Kit,
  pieces: readonly P[],
  { name, command, cut }: Pick<FanOutWork<P>, "name" | "command" | "cut">,
  options: CallOptions | undefined,
): Promise<boolean> {
  const record = new WriteRecord<P>(name);
  let isApplied = true;
  const onAnswer = (part: readonly P[], result: KvResult): void => {
    const { applied } = commandResult(result);
    record.answer(part, applied);
    isApplied &&= applied;
  };
  record.end(await fanOut(kit, pieces, { name, command, cut, onAnswer }, options));
  return isApplied;
}

const listOf = (name: string, kind: CommandKind, ttlMs?: number) => ({
  name,
  command: (part: readonly EntryPiece[]) => ({ kind, ttlMs, entries: part.map(({ entry }) => entry) }),
});
const DELETE_ALL = listOf("deleteAll", CommandKind.CMD_DELETE_LIST);
const DELETE_RANGE = {
  name: "deleteRange",
  cut: (_piece: RangePiece, start: string, end: string) => ({ start, end }),
  command: ([part]: readonly RangePiece[]) => ({
    kind: CommandKind.CMD_DELETE_RANGE,
    key: Buffer.from(part?.start ?? "", "latin1"),
    endKey: Buffer.from(part?.end ?? "", "latin1"),
  }),
};

function toComparison(entry: CompareAndPutEntry, index: number): EntryPiece {
  const { key, expect, update } = entry;
  // A misspelt field must not delete a key.
  if (!("update" in entry))
    throw new RheaError(
      "INVALID_ARGUMENT",
      `compareAndPutAll: entry ${index} has no update; to delete, set it to undefined`,
    );
  const expected = expect === undefined ? undefined : encodeValue(expect, "expect");
  const change = update === undefined ? { remove: true } : { value: encodeValue(update) };
  return toPiece({ key: encodeKey(key), expect: expected, ...change }, index);
}

export function createMultiKeyCalls(kit: Kit): MultiKeyCalls {
  return {
    multiGet: (keys, options) => multiGet(kit, keys, options),
    async putAll(entries, options) {
      const pieces = entries.map(({ key, value }, index) =>
        toPiece({ key: encodeKey(key), value: encodeValue(value) }, index),
      );
      await writeInParts(kit, pieces, listOf("putAll", CommandKind.CMD_PUT_LIST, ttlOf(options)), options);
    },
    async deleteAll(keys, options) {
      const pieces = keys.map((key, index) => toPiece({ key: encodeKey(key) }, index));
      await writeInParts(kit, pieces, DELETE_ALL, options);
    },
    async deleteRange(start, end, options) {
      await writeInParts(kit, [encodeRange(start, end)], DELETE_RANGE, options);
    },
    async compareAndPutAll(entries, options) {
      const pieces = entries.map(toComparison);
      // Only a list that deletes needs stores that know the newer kind.
      const deletes = entries.some(({ update }) => update === undefined);
      const kind = deletes ? CommandKind.CMD_COMPARE_AND_WRITE_ALL : CommandKind.CMD_COMPARE_AND_PUT_ALL;
      const work = listOf("compareAndPutAll", kind, ttlOf(options));
      if (pieces.length === 0) return true;
      if (options?.perRegion === true) return writeInParts(kit, pieces, work, options);
      const advice = "perRegion: true decides region by region";
      const keys = pieces.map(({ start }) => start);
      return (await inOneRegion(kit, { name: work.name, keys, command: work.command(pieces), advice }, options))
        .applied;
    },
  };
}
