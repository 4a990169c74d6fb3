/**
 * What differs between classic-level's prebuilt binary and Rhea's build of it (binding/README.md), which verifies every
 * block that it reads.
 */
import { devNull } from "node:os";
import { ClassicLevel } from "classic-level";
import { EMPTY_BYTES, fromLatin1, invariant, toLatin1 } from "@rhea/common";
import type { KvEntry } from "../../kv/engine.js";

/** What an iterator's `nextv` returns. A scan without values has none. */
export type NativeRows = readonly (readonly [key: Buffer, value: Buffer | undefined])[];

export type Level = ClassicLevel<Buffer, Buffer>;

export interface Binding {
  /** Whether a read or a compaction fails at a damaged block. Otherwise they skip or misread it. */
  readonly verifiesBlocks: boolean;
  /** Options for every iterator. */
  readonly iteratorOptions: object;
  readonly entriesOf: (rows: NativeRows) => KvEntry[];
  /** A value may be a view of all of them. */
  readonly getMany: (level: Level, keys: readonly string[]) => Promise<(Buffer | undefined)[]>;
}

const PREBUILT: Binding = {
  verifiesBlocks: false,
  iteratorOptions: {},
  entriesOf: (rows) => rows.map(([key, value = EMPTY_BYTES]) => ({ key: toLatin1(key), value })),
  getMany: (level, keys) => level.getMany(keys.map(fromLatin1)),
};

/** With the encodings, abstract-level passes the options on without a copy. */
const PACKED_GET = { packed: true, keyEncoding: "buffer", valueEncoding: "buffer" };
/** In place of the length of an absent value. */
const ABSENT = 0xffff_ffff;

const RHEA_BUILD: Binding = {
  verifiesBlocks: true,
  iteratorOptions: { packed: true },
  entriesOf: ([row]) => unpack(row?.[0] ?? EMPTY_BYTES),
  getMany: (level, keys) => level.getMany([packKeys(keys)], PACKED_GET).then(([all]) => unpackValues(keys.length, all)),
};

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
function unpack(slice: Buffer): KvEntry[] {
  const entries: KvEntry[] = [];
  for (let at = 0; at < slice.length;) {
    const keyEnd = at + 8 + slice.readUInt32LE(at);
    const end = keyEnd + slice.readUInt32LE(at + 4);
    entries.push({ key: slice.toString("latin1", at + 8, keyEnd), value: slice.subarray(keyEnd, end) });
    at = end;
  }
  return entries;
}

let loaded: Promise<Binding> | undefined;

/** The binary that classic-level has loaded. */
export const loadedBinding = (): Promise<Binding> => (loaded ??= identify());

/** Rhea's build fills in `features` at every open. This one fails, because no directory can have its path. */
async function identify(): Promise<Binding> {
  const options = { createIfMissing: false, features: { isRheaBuild: false } };
  await new ClassicLevel(`${devNull}/none`, options).open().catch(() => undefined);
  return options.features.isRheaBuild ? RHEA_BUILD : PREBUILT;
}
