/**
 * Converts a gateway request from ProtoJSON to protobuf. protobufjs's converter is not used because it rounds 64-bit
 * integers that are written as JSON numbers, which is how Python clients send lease IDs.
 */
import { Writer } from "@rhea/proto/etcd";
import { CODE, EtcdError } from "../status.js";
import { SCHEMAS, type Field, type Schema } from "./schema.js";

const LENGTH_DELIMITED = 2;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/gs;
const BASE64 = /^[\w+/-]*={0,2}$/;

const invalid = ({ name }: Field, expected: string): EtcdError =>
  new EtcdError(CODE.invalidArgument, `rhea: invalid value for field ${name}: expected ${expected}`);

/**
 * `text` is one object from a JsonSplitter. Unknown fields and enum names are skipped, as etcd skips them. Throws an
 * EtcdError.
 */
export function fromJson(schema: Schema, text: string): Uint8Array {
  const writer = new Writer();
  writeMessage(writer, schema, parse(text));
  return writer.finish();
}

function parse(text: string): object {
  const quoteIfLong = (token: string): string => (/^-?\d{16,}$/.test(token) ? `"${token}"` : token);
  try {
    return JSON.parse(/\d{16}/.test(text) ? text.replace(STRING_OR_NUMBER, quoteIfLong) : text) as object;
  } catch (error) {
    throw new EtcdError(CODE.invalidArgument, `rhea: the request is not valid JSON: ${(error as Error).message}`);
  }
}

function writeMessage(writer: Writer, schema: Schema, message: object): void {
  for (const [name, value] of Object.entries(message)) {
    const field = schema.byName.get(name);
    if (field === undefined || value === null) continue;
    if (!field.isRepeated) writeField(writer, field, value);
    else if (Array.isArray(value)) for (const item of value) writeField(writer, field, item);
    else throw invalid(field, "an array");
  }
}

function writeField(writer: Writer, field: Field, value: unknown): void {
  const tag = field.number << 3;
  const nested = SCHEMAS.get(field.type);
  if (nested !== undefined) {
    if (typeof value !== "object" || value === null || Array.isArray(value)) throw invalid(field, "an object");
    writer.uint32(tag | LENGTH_DELIMITED).fork();
    writeMessage(writer, nested, value);
    writer.ldelim();
  } else if (field.type === "bytes") {
    writer.uint32(tag | LENGTH_DELIMITED).bytes(bytesOf(field, value));
  } else if (field.type === "string") {
    if (typeof value !== "string") throw invalid(field, "a string");
    writer.uint32(tag | LENGTH_DELIMITED).string(value);
  } else if (field.type === "bool") {
    if (typeof value !== "boolean") throw invalid(field, "true or false");
    writer.uint32(tag).bool(value);
  } else if (field.enumNames !== undefined && typeof value === "string") {
    if (field.enumNames.includes(value)) writer.uint32(tag).uint32(field.enumNames.indexOf(value));
  } else {
    writer.uint32(tag);
    writer.bigInt64(integerOf(field, value));
  }
}

/** Accepts both alphabets, with or without padding, and the line breaks that the `base64` command writes. */
function bytesOf(field: Field, value: unknown): Buffer {
  const text = typeof value === "string" ? value.replace(/[\r\n]+/g, "") : undefined;
  if (text === undefined || !BASE64.test(text) || (text.endsWith("=") ? text.length % 4 !== 0 : text.length % 4 === 1))
    throw invalid(field, "a base64 string");
  return Buffer.from(text, "base64");
}

function integerOf(field: Field, value: unknown): bigint {
  const isInteger = typeof value === "string" ? /^-?\d{1,20}$/.test(value) : Number.isSafeInteger(value);
  if (isInteger) {
    const integer = BigInt(value as string | number);
    const bits = field.enumNames === undefined ? 64 : 32;
    if (integer === (field.type === "uint64" ? BigInt.asUintN(bits, integer) : BigInt.asIntN(bits, integer)))
      return integer;
  }
  throw invalid(field, field.enumNames?.join(" or ") ?? `an integer of type ${field.type}`);
}
