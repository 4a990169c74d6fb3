// Writes the codecs of a parsed schema, over the reader and writer of protobufjs. Its own generator leaves fields at
// their default on the prototype, so that messages of one type have many shapes: that slowed down the codecs and all
// code that reads a message.
import protobuf from "protobufjs";

const VARINT = 0;
const DELIMITED = 2;

/** By type: wire type, default, and the reader's and writer's method. */
const SCALARS = {
  bool: { wire: VARINT, zero: "false", method: "bool" },
  sint32: { wire: VARINT, zero: "0", method: "sint32" },
  uint32: { wire: VARINT, zero: "0", method: "uint32" },
  uint64: { wire: VARINT, zero: "0", method: "uint64" },
  int64: { wire: VARINT, zero: "0", method: "int64" },
  double: { wire: 1, zero: "0", method: "double" },
  string: { wire: DELIMITED, zero: '""', method: "string" },
  bytes: { wire: DELIMITED, zero: "NO_BYTES", method: "bytes" },
};
const ENUM = { wire: VARINT, zero: "0", method: "int32" };

const BIG = { wire: VARINT, zero: "0n", method: "bigInt64" };

/** Whether a field may need all of its 64 bits, and so is a bigint. */
export const isBig = (field) => field.options?.jstype === "JS_STRING";

/** Undefined for a field that holds a message. */
function scalarOf(field) {
  const isMessage = field.resolvedType instanceof protobuf.Type;
  const scalar = field.resolvedType instanceof protobuf.Enum ? ENUM : isBig(field) ? BIG : SCALARS[field.type];
  const isOddMap = field.map && (field.keyType !== "string" || field.type !== "string");
  if ((scalar === undefined && !isMessage) || isOddMap || (field.partOf !== null && !isOptional(field)))
    throw new Error(`${field.fullName}: proto/emit-codecs.mjs has no code for this kind of field yet`);
  return scalar;
}

const isOptional = (field) => field.options?.proto3_optional === true;
const tagOf = (field, wire) => field.id * 8 + wire;

function defaultOf(field) {
  if (field.map) return "{}";
  if (field.repeated) return "[]";
  return isOptional(field) ? "null" : (scalarOf(field)?.zero ?? "null");
}

function reading(field) {
  const scalar = scalarOf(field);
  const own = `$${field.name}`;
  if (field.map) return [`case ${tagOf(field, DELIMITED)}: r.pairInto(${own}); break;`];
  const keep = (value) => (field.repeated ? `${own}.push(${value});` : `${own} = ${value};`);
  const within = (step) => `case ${tagOf(field, DELIMITED)}: { const end = r.enter(); ${step} r.leave(end); break; }`;
  if (scalar === undefined) return [within(keep(`read${field.resolvedType.name}(r)`))];
  const one = keep(`r.${scalar.method === "string" ? "stringVerify" : scalar.method}()`);
  const packed = field.repeated && scalar.wire !== DELIMITED ? [within(`while (r.pos < r.len) ${one}`)] : [];
  return [`case ${tagOf(field, scalar.wire)}: ${one} break;`, ...packed];
}

function writing(field) {
  const scalar = scalarOf(field);
  const own = `$${field.name}`;
  const fork = `w.uint32(${tagOf(field, DELIMITED)}).fork()`;
  const one = (value) =>
    scalar === undefined
      ? `write${field.resolvedType.name}(${value}, ${fork}).ldelim();`
      : `w.uint32(${tagOf(field, scalar.wire)}).${scalar.method}(${value});`;
  if (field.map)
    return `if (${own} != null) for (const [k, v] of Object.entries(${own})) ${fork}.uint32(10).string(k).uint32(18).string(v).ldelim();`;
  if (field.repeated && scalar !== undefined && scalar.wire !== DELIMITED)
    return `if (${own} != null && ${own}.length > 0) { ${fork}; for (const v of ${own}) w.${scalar.method}(v); w.ldelim(); }`;
  if (field.repeated) return `if (${own} != null) for (let i = 0; i < ${own}.length; i++) ${one(`${own}[i]`)}`;
  if (scalar === undefined || isOptional(field)) return `if (${own} != null) ${one(own)}`;
  const isSet = { bytes: `${own}.length > 0`, double: `!Object.is(${own}, 0)` }[field.type];
  return `if (${own} != null && ${isSet ?? `${own} !== ${scalar.zero}`}) ${one(own)}`;
}

/** No decoder limits its depth, so no message may contain itself. */
function refuseCircle(type, path = []) {
  if (path.includes(type)) throw new Error(`${type.fullName} contains itself`);
  for (const { resolvedType } of type.fieldsArray)
    if (resolvedType instanceof protobuf.Type) refuseCircle(resolvedType, [...path, type]);
}

function codec(type) {
  refuseCircle(type);
  const { name } = type;
  const fields = type.fieldsArray.toSorted((a, b) => a.id - b.id);
  const all = (list) => list.map((field) => `${field.name}: $${field.name}`).join(", ");
  return [
    `function read${name}(r) {`,
    ...fields.map((field) => `  let $${field.name} = ${defaultOf(field)};`),
    "  while (r.pos < r.len) {",
    "    const tag = r.tag();",
    "    switch (tag) {",
    ...fields.flatMap(reading).map((line) => `      ${line}`),
    "      default: r.skipField(tag);",
    "    }",
    "  }",
    `  return { ${all(type.fieldsArray)} };`,
    "}",
    `function write${name}({ ${all(fields)} }, w = new Writer()) {`,
    ...fields.map((field) => `  ${writing(field)}`),
    "  return w;",
    "}",
    `export const ${name} = { encode: write${name}, decode: (bytes) => read${name}(readerOf(bytes)) };`,
  ].join("\n");
}

/** The module with the codecs and enums of a namespace. */
export function emitCodecs(namespace) {
  const parts = namespace.nestedArray.flatMap((item) => {
    if (item instanceof protobuf.Type) return [codec(item)];
    return item instanceof protobuf.Enum ? [`export const ${item.name} = ${JSON.stringify(item.values)};`] : [];
  });
  return ['import { NO_BYTES, Writer, readerOf } from "#wire";', ...parts].join("\n\n");
}
