/**
 * Converts a gateway response from protobuf to ProtoJSON, in pieces, so that a large range does not block other
 * keyspaces.
 */
import { readerOf, type Reader } from "@rhea/proto/etcd";
import { SCHEMAS, type Field, type Schema } from "./schema.js";

/**
 * Yields the JSON text, without fields that have their default value. The items of a repeated field must be adjacent,
 * as a replica writes them.
 */
export function* toJson(schema: Schema, message: Uint8Array): Generator<string, void> {
  const reader = readerOf(message);
  let text = "{";
  let previous: Field | undefined;
  while (reader.pos < reader.len) {
    const tag = reader.uint32();
    const field = schema.byNumber.get(tag >>> 3);
    if (field === undefined) {
      reader.skipType(tag & 7);
      continue;
    }
    const value = SCHEMAS.get(field.type) ?? readScalar(reader, field);
    if (value === undefined) continue;
    if (previous !== undefined) text += previous.isRepeated && previous !== field ? "]," : ",";
    if (previous !== field || !field.isRepeated) text += `"${field.name}":${field.isRepeated ? "[" : ""}`;
    previous = field;
    if (typeof value === "string") text += value;
    else {
      yield text;
      text = "";
      yield* toJson(value, reader.bytes());
    }
  }
  yield `${text}${previous?.isRepeated === true ? "]" : ""}}`;
}

/** Returns the value as JSON, or undefined if it is to be omitted. */
function readScalar(reader: Reader, { type, isRepeated, enumNames }: Field): string | undefined {
  if (type === "bytes" || type === "string") {
    const { buffer, byteOffset, length } = reader.bytes();
    if (length === 0 && !isRepeated) return undefined;
    const bytes = Buffer.from(buffer, byteOffset, length);
    return type === "bytes" ? `"${bytes.toString("base64")}"` : JSON.stringify(bytes.toString());
  }
  const integer = reader.bigInt64();
  if (integer === 0n) return undefined;
  if (type === "bool") return "true";
  if (type === "int64") return `"${integer}"`;
  if (type === "uint64") return `"${BigInt.asUintN(64, integer)}"`;
  return JSON.stringify(enumNames?.[Number(integer)] ?? Number(integer));
}
