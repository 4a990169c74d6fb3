/** Checks a request against its route's schemas, and says in words what is wrong. */
import { isUtf8 } from "node:buffer";
import type { IncomingHttpHeaders } from "node:http";
import { RheaError } from "@rhea/common";
import { Type, type TSchema } from "@sinclair/typebox";
import { Ajv, type ErrorObject, type ValidateFunction } from "ajv";
import { Problem, invalid } from "./problem.js";
import type { Route } from "./route.js";
import { parametersOf } from "./url.js";

/** A write that ignored one of these would not do what its caller relies on. */
const BINDING_HEADERS = ["If-Match", "If-None-Match", "If-Unmodified-Since", "Content-Range", "Rhea-Ttl-Ms"];
/** Parsing takes a hundred bytes of memory for each `{},`. No valid body comes near this. */
const MAX_JSON_TOKENS = 50_000;

const UTF8 = new TextDecoder();
const ajv = new Ajv({ verbose: true, strict: false, meta: false, validateSchema: false, validateFormats: false });

function unknownName(what: string, name: string, known: object): string {
  return `${what} ${JSON.stringify(name.slice(0, 80))}; known: ${Object.keys(known).join(", ") || "none"}`;
}

function describe({ keyword, params, message = "is invalid", schema, parentSchema }: ErrorObject): string {
  switch (keyword) {
    case "additionalProperties":
      return unknownName(
        "has the unknown field",
        String(params["additionalProperty"]),
        parentSchema?.["properties"] as object,
      );
    case "oneOf":
      return `needs exactly one of ${(schema as { required: string[] }[]).flatMap(({ required }) => required).join(", ")}`;
    case "const":
      return `must be ${JSON.stringify(schema)}`;
    case "type":
      return schema === "boolean" ? "must be true or false" : `must be of type ${String(schema)}`;
    default:
      return message;
  }
}

/** Compiles at the first use, to start sooner. `subject` names the value at a JSON pointer. */
function validator(schema: TSchema, subject: (pointer: string) => string): (value: unknown) => void {
  let validate: ValidateFunction | undefined;
  return (value) => {
    validate ??= ajv.compile(schema);
    const error = validate(value) ? undefined : validate.errors?.at(-1);
    if (error === undefined) return;
    throw invalid(`${subject(error.instancePath)} ${describe(error)}`);
  };
}

/** Ajv's own coercion would take `0x10`, `1e3` and a space for numbers. */
function coerce(text: string, { type }: TSchema): unknown {
  if (type === "integer" && /^-?\d+$/.test(text)) return Number(text);
  return type === "boolean" && /^(?:[Tt]rue|[Ff]alse)$/.test(text) ? text.toLowerCase() === "true" : text;
}

export function queryParser({ query: schemas = {} }: Pick<Route, "query">): (url: string) => Record<string, unknown> {
  const validate = validator(Type.Object(schemas), (pointer) => pointer.replace("/", "parameter ") || "the query");
  return (url) => {
    const query: Record<string, unknown> = {};
    for (const [name, text] of parametersOf(url)) {
      const schema = Object.hasOwn(schemas, name) ? schemas[name] : undefined;
      if (schema === undefined) throw invalid(unknownName("unknown parameter", name, schemas));
      if (name in query) throw invalid(`parameter ${name} is given twice`);
      query[name] = coerce(text, schema);
    }
    validate(query);
    return query;
  };
}

export function headerChecker({
  isWrite,
  headers: known = {},
  method,
  path,
}: Pick<Route, "isWrite" | "headers" | "method" | "path">): (headers: IncomingHttpHeaders) => void {
  const refused = BINDING_HEADERS.filter((name) => isWrite && !(name in known)).map((name) => name.toLowerCase());
  return (headers) => {
    for (const name of refused)
      if (name in headers) throw invalid(`${method} ${path} does not support the header ${name}`);
    // Sent in place of If-Match, it would leave the write unconditional.
    if (isWrite && "etag" in headers) throw invalid("ETag is a response header: send the version in If-Match");
    const encoding = headers["content-encoding"] ?? "identity";
    if (encoding !== "identity")
      throw new Problem("UNSUPPORTED_ENCODING", `Content-Encoding ${encoding} is not supported: send the plain bytes`);
    // Node decodes only the chunks, so any other coding would become part of the value.
    const coding = headers["transfer-encoding"] ?? "chunked";
    if (coding.toLowerCase() !== "chunked")
      throw new Problem("UNSUPPORTED_ENCODING", `Transfer-Encoding ${coding} is not supported: use only chunked`);
  };
}

/** The index of the quote that closes the string at `start`, or the text's length. */
function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end !== -1; end = text.indexOf('"', end + 1)) {
    let before = end - 1;
    while (text[before] === "\\") before--;
    if ((end - before) % 2 === 1) return end;
  }
  return text.length;
}

/** Counts the fields of all objects in a JSON text. Throws if the text has too many values to be parsed. */
function countFields(text: string): number {
  let [tokens, fields] = [0, 0];
  for (let at = 0; at < text.length; at++) {
    const character = text[at];
    if (character === '"') at = endOfString(text, at);
    else if (character === ":") fields++;
    else if ((character === "," || character === "[" || character === "{") && ++tokens > MAX_JSON_TOKENS)
      throw new Problem("BATCH_TOO_LARGE", `the body has more than ${MAX_JSON_TOKENS} JSON values`);
  }
  return fields;
}

function countParsedFields(value: unknown): number {
  if (typeof value !== "object" || value === null) return 0;
  const members: unknown[] = Object.values(value);
  return members.reduce<number>((sum, one) => sum + countParsedFields(one), Array.isArray(value) ? 0 : members.length);
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    // V8's message can quote the body, and a value must not reach a log.
    // oxlint-disable-next-line rhea/no-message-matching -- V8 gives the position only as text
    const place = / at position \d+/.exec(RheaError.from(error).message)?.[0] ?? "";
    throw invalid(text === "" ? "the body is empty: send a JSON object" : `the body is not valid JSON${place}`);
  }
}

/** The Content-Type does not matter, because curl calls every body a form. */
export function bodyParser({ body: schema }: Route): (bytes: Buffer) => unknown {
  if (schema === undefined || "contentMediaType" in schema) return (bytes) => bytes;
  const validate = validator(
    schema,
    (pointer) =>
      pointer
        .slice(1)
        .replace(/\/(\d+)/g, "[$1]")
        .replaceAll("/", ".") || "the body",
  );
  return (bytes) => {
    if (!isUtf8(bytes)) throw invalid("the body is not UTF-8: send other bytes in keyBase64 and valueBase64");
    const text = UTF8.decode(bytes);
    const fields = countFields(text);
    const body = parseJson(text);
    validate(body);
    // JSON.parse keeps the last of two fields with one name, which would drop checks or writes.
    if (countParsedFields(body) !== fields)
      throw invalid("an object in the body has the same field twice: give each once, such as all checks in one array");
    return body;
  };
}
