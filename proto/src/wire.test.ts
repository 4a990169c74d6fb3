import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import * as fc from "fast-check";
import protobuf from "protobufjs";
import * as generated from "../gen/rhea.js";
import { Reader } from "./wire.js";

type Fields = Record<string, unknown>;
type Codec = generated.MessageCodec<Fields, Fields>;

const FOLDER = fileURLToPath(new URL("../rhea/", import.meta.url));
const schema = new protobuf.Root();
schema.resolvePath = (_origin, name) => FOLDER + name;
schema.loadSync(readdirSync(FOLDER)).resolveAll();
const TYPES = (schema.lookup("rhea") as protobuf.Namespace).nestedArray.filter((item) => item instanceof protobuf.Type);
// In a type without fields, protobufjs wrongly refuses unknown groups. A field that never occurs avoids that.
const UNUSED_ID = 2 ** 29 - 2;
for (const type of TYPES) if (type.fieldsArray.length === 0) type.add(new protobuf.Field("unused", UNUSED_ID, "bool"));
schema.resolveAll();
const fieldsOf = (type: protobuf.Type) => type.fieldsArray.filter(({ id }) => id !== UNUSED_ID);

const codecOf = ({ name }: protobuf.Type): Codec =>
  (generated as unknown as Record<string, Codec>)[name] ?? assert.fail(name);
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

const POWERS = [7, 14, 28, 31, 32, 35, 42, 49, 53, 56, 63, 64].flatMap((bits) => [
  2 ** bits - 1,
  2 ** bits,
  2 ** bits + 2,
]);
const UINT64_EDGES = [0, -0, 1, ...POWERS, -1, -(2 ** 31), -(2 ** 53), 0.5, 2 ** 32 + 0.5, NaN, Infinity];

const text = fc.oneof(
  fc.string({ unit: "binary" }),
  fc.constantFrom("", "__proto__", "\ufeffa", "\ud800", "é".repeat(70)),
);
const SCALARS: Record<string, fc.Arbitrary<unknown>> = {
  bool: fc.boolean(),
  sint32: fc.integer(),
  uint32: fc.oneof(fc.nat(2), fc.nat(2 ** 32 - 1)),
  uint64: fc.oneof(fc.nat(2), fc.maxSafeNat(), fc.constantFrom(...UINT64_EDGES)),
  double: fc.double().filter((value) => !Object.is(value, -0)),
  string: text,
  bytes: fc.oneof(fc.uint8Array(), fc.constant(Buffer.alloc(130, 7))),
};

function anyField({ type, resolvedType, map, repeated }: protobuf.Field): fc.Arbitrary<unknown> {
  if (map) return fc.array(fc.tuple(text, text), { maxLength: 3 }).map(Object.fromEntries);
  // An enum may have values that this build does not know.
  const one =
    resolvedType instanceof protobuf.Type
      ? anyMessage(resolvedType)
      : (SCALARS[type] ?? fc.integer({ min: -1, max: 40 }));
  return repeated ? fc.array(one, { maxLength: 2 }) : one;
}

function anyMessage(type: protobuf.Type): fc.Arbitrary<Fields> {
  const fields = fieldsOf(type).map((field) => [field.name, fc.option(anyField(field), { freq: 10 })] as const);
  return fc.record(Object.fromEntries(fields), { requiredKeys: [] });
}

/** What protobufjs decoded, with every field as an own property of a plain object. */
function plain(type: protobuf.Type, message: object): Fields {
  const valueOf = ({ name, resolvedType, map, repeated }: protobuf.Field): unknown => {
    const value = (message as Fields)[name];
    const one = (item: unknown): unknown => {
      if (resolvedType instanceof protobuf.Type && item !== null) return plain(resolvedType, item as object);
      return item instanceof Uint8Array || Array.isArray(item) ? Buffer.from(item) : item;
    };
    if (map) return { ...(value as object) };
    return repeated ? (value as unknown[]).map(one) : one(value);
  };
  return Object.fromEntries(fieldsOf(type).map((field) => [field.name, valueOf(field)]));
}

/** Whether a field that holds one message occurs twice, at any depth of valid bytes. */
function repeatsAMessage(type: protobuf.Type, bytes: Uint8Array): boolean {
  const [reader, seen] = [protobuf.Reader.create(bytes), new Set<number>()];
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    const field = type.fieldsById[tag >>> 3];
    if ((tag & 7) !== 2 || !(field?.resolvedType instanceof protobuf.Type)) reader.skipType(tag & 7, 0, tag >>> 3);
    else if ((seen.has(tag) && !field.repeated) || repeatsAMessage(field.resolvedType, reader.bytes())) return true;
    seen.add(tag);
  }
  return false;
}

function outcome(decode: () => Fields): Fields | "refused" {
  try {
    return decode();
  } catch {
    return "refused";
  }
}

function assertDecodedAlike(type: protobuf.Type, bytes: Uint8Array): void {
  const expected = outcome(() => plain(type, type.decode(Buffer.from(bytes))));
  // In the middle of other bytes, which a decoder must not reach.
  const found = outcome(() => codecOf(type).decode(Uint8Array.of(1, ...bytes, 1, 1, 1, 1, 1, 1, 1, 1).subarray(1, -8)));
  if (expected !== "refused" && repeatsAMessage(type, bytes)) assert.notEqual(found, "refused");
  else assert.deepEqual({ bytes: hex(bytes), message: found }, { bytes: hex(bytes), message: expected });
}

function assertEncodedAlike(type: protobuf.Type, message: Fields): void {
  const bytes = type.encode(message).finish();
  assert.equal(hex(codecOf(type).encode(message).finish()), hex(bytes));
  assertDecodedAlike(type, bytes);
}

const anyByte = fc.oneof(fc.nat(255), fc.nat(40), fc.constantFrom(0x80, 0xff));
const anyDamage = fc.record({
  at: fc.nat(),
  cut: fc.constantFrom(0, 1, 1, 2, Infinity),
  put: fc.array(anyByte, { maxLength: 2 }),
});

describe("the generated codecs, against those of protobufjs", () => {
  for (const type of TYPES) {
    it(`write and read a ${type.name} alike, whole or damaged, with all fields as own properties`, async () => {
      assertEncodedAlike(type, {});
      const property = fc.property(anyMessage(type), fc.array(anyDamage, { maxLength: 6 }), (message, damages) => {
        assertEncodedAlike(type, message);
        const bytes = [...type.encode(message).finish()];
        for (const { at, cut, put } of damages)
          assertDecodedAlike(type, Uint8Array.from(bytes.toSpliced(at % (bytes.length + 1), cut, ...put)));
      });
      await fc.assert(property, { numRuns: 20 });
    });
  }

  it("treat the edges of 64 bits alike, alone and packed", () => {
    for (const index of UINT64_EDGES) assertEncodedAlike(schema.lookupType("RaftEntry"), { index });
    assertEncodedAlike(schema.lookupType("RaftConfState"), { voters: UINT64_EDGES });
  });

  it("read varints of every length alike: padded, too long and cut off", () => {
    for (const [name, tag] of [
      ["RaftEntry", 8],
      ["RaftEntry", 16],
      ["RaftConfState", 8],
    ] as const)
      for (let length = 0; length <= 11; length++)
        for (const fill of [0x80, 0xff])
          for (const last of [[], [0], [1], [0x7f]]) {
            const varint = [...Array<number>(length).fill(fill), ...last];
            assertDecodedAlike(schema.lookupType(name), Uint8Array.of(tag, ...varint));
            assertDecodedAlike(schema.lookupType(name), Uint8Array.of(tag + 2, varint.length, ...varint, 40, 1));
          }
  });

  it("refuse unknown groups from the same depth on, in a command and in its entries", () => {
    const type = schema.lookupType("Command");
    for (let depth = 98; depth <= 103; depth++) {
      const groups = Buffer.concat([Buffer.alloc(depth, 15 * 8 + 3), Buffer.alloc(depth, 15 * 8 + 4)]);
      assertDecodedAlike(type, groups);
      assertDecodedAlike(type, protobuf.Writer.create().uint32(82).bytes(groups).finish());
    }
  });

  it("skip an unknown group in every type @slow", () => {
    for (const type of TYPES) assertDecodedAlike(type, Uint8Array.of(3 * 8 + 3, 3 * 8 + 4));
  });

  it("write a double of -0 alike", () => {
    const type = TYPES.find(({ fields }) => "drainedRatio" in fields) ?? assert.fail();
    assertEncodedAlike(type, { drainedRatio: -0 });
  });

  it("keep a map's key __proto__ as a key", () => {
    const labels = Object.fromEntries([["__proto__", "x"]]);
    const decoded = generated.Store.decode(generated.Store.encode({ labels }).finish());
    assert.deepEqual(Object.entries(decoded.labels), [["__proto__", "x"]]);
  });

  it("differ in one thing: a message that occurs twice in one field is replaced, not merged", () => {
    const { SetStoreLabelsRequest: codec, PdHeader } = generated;
    const twice = Buffer.concat([{ clusterId: 1 }, {}].map((header) => codec.encode({ header }).finish()));
    assert.deepEqual(codec.decode(twice).header, PdHeader.decode(Buffer.alloc(0)));
  });
});

describe("Node's internal Buffer constructor", () => {
  it("is distinct from the deprecated one, and makes a Buffer that shares memory", () => {
    assert.notEqual(Reflect.get(Buffer, Symbol.species), Buffer);
    const bytes = Uint8Array.of(9, 2, 7, 8, 9).subarray(1);
    const view = new Reader(bytes).bytes();
    assert.deepEqual(view, Buffer.of(7, 8));
    assert.equal(view.buffer, bytes.buffer);
  });
});
