/**
 * Calls on lists of keys and on ranges. Reads are by default of one instant. Writes are divided by region and can fail
 * in part, except `compareAndPutAll`, which by default is one atomic command. All keys and values are encoded before
 * anything is sent, so an invalid one writes nothing.
 */
import { RheaError } from "@rhea/common";
import { CommandKind, type KeyValueInit, type KvResult } from "@rhea/proto";
import { detach, encodeKey, encodeRange, encodeValue, type Key, type Value } from "../keys.js";
import { clearsTtl, ttlOf, type CallOptions, type ConsistentReadOptions, type WriteOptions } from "../options.js";
import { readRows } from "../snapshots/read-rows.js";
import { fanOut, type FanOutWork, type Piece } from "./fan-out.js";
import { type CommandBody, commandResult, type CallContext } from "./call-context.js";
import { deleteList, requireGrants } from "./grant-check.js";
import { writeList, type EntryPiece } from "./list-write.js";
import { sendAtomic } from "./atomic-command.js";
import { WriteRecord } from "./partial-write.js";
import { rangeDeletion, type RangeToDelete } from "./range-deletion.js";

/** A key with the value to write. */
export interface PutEntry {
  readonly key: Key;
  readonly value: Value;
  /** Applies unless the call has a `ttlMs`, so scanned entries keep their TTLs. Infinity: the key never expires. */
  readonly ttlMs?: number | undefined;
}

/** A key, the value it must have (undefined: it must be absent), and either the one it gets or `delete: true`. */
export type CompareAndPutEntry = {
  readonly key: Key;
  readonly expect?: Value | undefined;
  /** Applies unless the call has a `ttlMs`. All values that one call writes must have the same TTL. */
  readonly ttlMs?: number | undefined;
} & (
  | { readonly update: Value; readonly delete?: false | undefined }
  | { readonly update?: undefined; readonly delete: true }
);

/** The client's multi-key calls. */
export interface MultiKeyCalls {
  /** Values in the order of `keys`, undefined where a key is absent. By default all are of one instant. */
  multiGet(keys: readonly Key[], options?: ConsistentReadOptions): Promise<(Buffer | undefined)[]>;
  /**
   * Writes any number of entries; if a key is listed twice, its last entry wins. The entries of one region are written
   * atomically if they are at most 16,384 keys and 8 MiB with the same TTL. Otherwise they are sent in several batches:
   * the call's `timeoutMs` covers all of them, and without it each batch gets the client's. Rejects with
   * `PartialWriteError` if any part failed.
   */
  putAll(entries: readonly PutEntry[], options?: WriteOptions): Promise<void>;
  /**
   * Deletes any number of keys, or none if one is outside the user's grants. Atomicity, timeouts and errors are those
   * of {@link MultiKeyCalls.putAll}.
   */
  deleteAll(keys: readonly Key[], options?: CallOptions): Promise<void>;
  /**
   * Deletes a range, atomically per region, not across. Where keys have history, a region deletes 1,024 keys or 7 MiB
   * at a time. It deletes nothing if a part is outside the user's grants.
   * Rejects with INVALID_ARGUMENT for a bound that is empty or undefined, and for a range with an open end unless it
   * has `all: true`.
   */
  deleteRange(range: RangeToDelete, options?: CallOptions): Promise<void>;
  /** Deletes [start, end). */
  deleteRange(start: Key, end: Key, options?: CallOptions): Promise<void>;
  /**
   * Writes all updates if all expectations hold, and says whether it did. Without `ttlMs` the keys keep their expiry.
   * Atomic across regions; at most 16,384 keys and 8 MiB.
   * `perRegion`: decides and writes region by region instead; true only if all of them did. The limits then apply per
   * region.
   */
  compareAndPutAll(
    entries: readonly CompareAndPutEntry[],
    options?: WriteOptions & { readonly perRegion?: boolean },
  ): Promise<boolean>;
}

type RangePiece = Piece & { readonly end: string };

function toPiece(entry: KeyValueInit & { readonly key: Buffer }, index: number, ttlMs?: number): EntryPiece {
  return { index, start: entry.key.toString("latin1"), entry, ttlMs };
}

/** The call's TTL overrides the entry's. */
const ttlOptionOf = (entry: Pick<PutEntry, "ttlMs">, options: WriteOptions | undefined): WriteOptions => ({
  ttlMs: options?.ttlMs ?? entry.ttlMs ?? undefined,
});

/** A command has one TTL, and a comparison cannot be split into several commands. */
function commonTtl(
  entries: readonly CompareAndPutEntry[],
  options: WriteOptions | undefined,
): Pick<CommandBody, "ttlMs" | "clearTtl"> {
  const ttls = new Set(
    entries.filter(({ update }) => update !== undefined).map((entry) => ttlOptionOf(entry, options).ttlMs),
  );
  const common = { ...options, ttlMs: [...ttls][0] ?? options?.ttlMs };
  if (ttls.size <= 1) return { ttlMs: ttlOf(common), clearTtl: clearsTtl(common) };
  throw new RheaError(
    "INVALID_ARGUMENT",
    "compareAndPutAll: the entries differ in ttlMs; give one ttlMs for the whole call",
  );
}

/** Writes region by region, and says whether all of them applied their part. Throws PartialWriteError. */
async function writeInParts<P extends Piece>(
  ctx: CallContext,
  pieces: readonly P[],
  { name, command, clip }: Pick<FanOutWork<P>, "name" | "command" | "clip">,
  options: CallOptions | undefined,
): Promise<boolean> {
  const record = new WriteRecord<P>(name);
  let isApplied = true;
  const onResponse = (part: readonly P[], result: KvResult): void => {
    const { applied } = commandResult(result);
    record.add(part, applied);
    isApplied &&= applied;
  };
  record.end(await fanOut(ctx, pieces, { name, command, clip, onResponse }, options));
  return isApplied;
}

const listOf = (name: string, kind: CommandKind, ttl: Pick<CommandBody, "ttlMs" | "clearTtl">) => ({
  name,
  command: (part: readonly EntryPiece[]) => ({ kind, ...ttl, entries: part.map(({ entry }) => entry) }),
});
const PUT_ALL = { name: "putAll", kind: CommandKind.CMD_PUT_LIST };
const DELETE_ALL = { name: "deleteAll", kind: CommandKind.CMD_DELETE_LIST };
const DELETE_RANGE = {
  name: "deleteRange",
  clip: (_piece: RangePiece, start: string, end: string) => ({ start, end }),
  command: ([part]: readonly RangePiece[]) => ({
    kind: CommandKind.CMD_DELETE_RANGE,
    key: Buffer.from(part?.start ?? "", "latin1"),
    endKey: Buffer.from(part?.end ?? "", "latin1"),
    openStart: part?.start === "",
    openEnd: part?.end === "",
  }),
};

function toComparison(entry: CompareAndPutEntry, index: number): EntryPiece {
  const { key, expect, update } = entry;
  if ((update === undefined) !== (entry.delete === true))
    throw new RheaError(
      "INVALID_ARGUMENT",
      `compareAndPutAll: entries[${index}] needs exactly one of update and delete: true`,
    );
  const expected = expect === undefined ? undefined : encodeValue(expect, "expect");
  const change = update === undefined ? { remove: true } : { value: encodeValue(update) };
  return toPiece({ key: encodeKey(key), expect: expected, ...change }, index);
}

export function createMultiKeyCalls(ctx: CallContext): MultiKeyCalls {
  return {
    async multiGet(keys, options) {
      const { rows } = await readRows(ctx, keys.map(encodeKey), options);
      return rows.map((row) => row && detach(row.value));
    },
    async putAll(entries, options) {
      ttlOf(options); // also for an empty list
      const pieces = entries.map((entry, index) =>
        toPiece(
          { key: encodeKey(entry.key), value: encodeValue(entry.value) },
          index,
          ttlOf(ttlOptionOf(entry, options)),
        ),
      );
      await writeList(ctx, pieces, PUT_ALL, options);
    },
    async deleteAll(keys, options) {
      const pieces = keys.map((key, index) => toPiece({ key: encodeKey(key) }, index));
      await deleteList(ctx, pieces, DELETE_ALL, options);
    },
    async deleteRange(first: Key | RangeToDelete, second?: Key | CallOptions, third?: CallOptions) {
      const deletion = rangeDeletion(first, second, third);
      const pieces = [encodeRange(deletion)];
      const whole = { name: "deleteRange", pieces, commands: [DELETE_RANGE.command(pieces)] };
      const options = ctx.mayBeUser === true ? await requireGrants(ctx, whole, deletion) : deletion;
      await writeInParts(ctx, pieces, DELETE_RANGE, options);
    },
    async compareAndPutAll(entries, options) {
      const pieces = entries.map(toComparison);
      // Only a list that deletes needs stores that know the newer kind.
      const deletes = entries.some(({ update }) => update === undefined);
      const kind = deletes ? CommandKind.CMD_COMPARE_AND_WRITE_ALL : CommandKind.CMD_COMPARE_AND_PUT_ALL;
      const work = listOf("compareAndPutAll", kind, commonTtl(entries, options));
      if (pieces.length === 0) return true;
      if (options?.perRegion === true) return writeInParts(ctx, pieces, work, options);
      const keys = pieces.map(({ start }) => start);
      return (await sendAtomic(ctx, { name: work.name, keys, command: work.command(pieces) }, options)).applied;
    },
  };
}
