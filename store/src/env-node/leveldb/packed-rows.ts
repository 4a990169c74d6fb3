/** The buffers in which Rhea's build of the binding (binding/README.md) passes many rows at once. */
import { EMPTY_BYTES, fromLatin1, invariant } from "@rhea/common";
import type { KvEntry } from "../../kv/engine.js";
import type { Level } from "./binding.js";

/** With the encodings, abstract-level passes the options on without a copy. */
const PACKED_GET = { packed: true, keyEncoding: "buffer", valueEncoding: "buffer" };
/** In place of the length of an absent value. */
const ABSENT = 0xffff_ffff;

/** A value may be a view of all of them. */
export const getPacked = (level: Level, keys: readonly string[]): Promise<(Buffer | undefined)[]> =>
  level.getMany([packKeys(keys)], PACKED_GET).then(([all]) => unpackValues(keys.length, all));

/** Repeats `bytes:u32le key`. One write of all keys is much faster than one for each. */
function packKeys(keys: readonly string[]): Buffer {
  const packed = fromLatin1(["", ...keys].join("\0\0\0\0"));
  let at = 0;
  for (const { length } of keys) at = packed.writeUInt32LE(length, at) + length;
  return packed;
}

/** Takes `bytes:u32le value`, repeated. */
function unpackValues(count: number, packed: Buffer = EMPTY_BYTES): (Buffer | undefined)[] {
  const values: (Buffer | undefined)[] = [];
  for (let at = 0; at < packed.length;) {
    const bytes = packed.readUInt32LE(at);
    at += 4;
    values.push(bytes === ABSENT ? undefined : packed.subarray(at, (at += bytes)));
  }
  invariant(values.length === count, "LevelDB's binding was built from another version of the patch");
  return values;
}

/** A slice repeats `keyBytes:u32le valueBytes:u32le key value`. */
export function unpackSlice(slice: Buffer = EMPTY_BYTES): KvEntry[] {
  const entries: KvEntry[] = [];
  for (let at = 0; at < slice.length;) {
    const keyEnd = at + 8 + slice.readUInt32LE(at);
    const end = keyEnd + slice.readUInt32LE(at + 4);
    entries.push({ key: slice.toString("latin1", at + 8, keyEnd), value: slice.subarray(keyEnd, end) });
    at = end;
  }
  return entries;
}
