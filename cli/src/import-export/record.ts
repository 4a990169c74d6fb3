/** Parses and checks one line of an import. */
import { RheaError } from "@rhea/common";
import { LIMITS } from "@rhea/proto";
import { decodeBase64 } from "../base64.js";
import { parseCounters, type ExportedCounters } from "./counters.js";

export type ImportRecord =
  | { readonly kind: "key"; readonly key: Buffer; readonly value: Buffer; readonly ttlMs: number | undefined }
  | { readonly kind: "sequence"; readonly key: Buffer; readonly next: number };

export type Fields = Readonly<Record<string, unknown>>;

/** Constants, because looking up a property by a concatenated name is slow. */
const BASE64_NAMES = { key: "keyBase64", value: "valueBase64", sequence: "sequenceBase64" } as const;
type BytesName = keyof typeof BASE64_NAMES;

const KNOWN_FIELDS: Readonly<Record<ImportRecord["kind"], readonly string[]>> = {
  key: ["key", "keyBase64", "value", "valueBase64", "ttlMs", "counters"],
  sequence: ["sequence", "sequenceBase64", "next", "counters"],
};
/**
 * Matches the letters of names such as `ttl`, `ttl_ms` and `expiresAt`. Ignoring such a field would store the key
 * forever.
 */
const EXPIRY_NAME = /^(p?ttl|tll|p?expir(?!ed$)|timetolive|(ex|px|exp)$)/;

const ONE_PER_LINE = "expected one object on each line (jq -c . converts indented JSON, jq -c '.[]' an array)";

const invalid = (message: string): RheaError => new RheaError("INVALID_ARGUMENT", message);

/** Quotes a field name for a message. */
export const quoteName = (name: string): string => JSON.stringify(name.slice(0, 60));

/**
 * Returns the record, the names of the fields that it ignores, and the counters that an export's first line has.
 * @param isBase64 whether `key`, `value` and `sequence` hold base64
 * @throws RheaError INVALID_ARGUMENT, VALUE_TOO_LARGE
 */
export function parseRecord(
  line: string,
  isBase64: boolean,
): { record: ImportRecord; ignored: readonly string[]; counters?: ExportedCounters } {
  const fields = parseObject(line);
  const has = (name: BytesName): boolean => isGiven(fields[name]) || isGiven(fields[BASE64_NAMES[name]]);
  const hasNext = isGiven(fields["next"]);
  const isSequence = has("key") ? has("sequence") && hasNext : has("sequence") || hasNext;
  if (isSequence && (has("key") || has("value")))
    throw invalid('it mixes "key" or "value" with "sequence" or "next": use one line for each');
  const known = KNOWN_FIELDS[isSequence ? "sequence" : "key"];
  const ignored = Object.keys(fields).filter((name) => !known.includes(name));
  const record = isSequence ? sequenceRecord(fields, isBase64) : keyRecord(fields, ignored, isBase64);
  if (!isGiven(fields["counters"])) return { record, ignored };
  return { record, ignored, counters: parseCounters(fields["counters"]) };
}

/** Tools that convert tables write null for an empty cell. */
function isGiven(value: unknown): boolean {
  return value !== undefined && value !== null;
}

function parseObject(line: string): Fields {
  let parsed: unknown;
  try {
    parsed = JSON.parse(line);
  } catch (cause) {
    throw new RheaError("INVALID_ARGUMENT", `it is not JSON${syntaxHint(line)}`, { cause });
  }
  if (typeof parsed === "object" && parsed !== null && !Array.isArray(parsed)) return parsed as Fields;
  throw invalid(`it is ${typeName(parsed)}: ${ONE_PER_LINE}`);
}

/** Names the usual mistakes. The parser's own message is not shown, because it quotes data. */
function syntaxHint(line: string): string {
  const text = withoutStrings(line).trim();
  if (text === "{" || text === "[") return `: ${ONE_PER_LINE}`;
  if (/(^|[\s,])(#|\/[/*])/.test(text)) return ": comments are not allowed";
  if (/\},$|,\s*[\]}]/.test(text)) return ": remove the trailing comma";
  if (depthOf(line) > 0) return ": it is cut off, or a closing bracket is missing";
  if (/[^\S \t\n]/.test(text)) return ": replace its non-breaking spaces with plain ones";
  if (/[\]}]\s*[[{]|[\d"]\s+"/.test(text)) return ": a comma or a line end is missing";
  return "";
}

/** Empties the strings of JSON text, including one that is not closed. */
function withoutStrings(json: string): string {
  return json.replace(/\\./g, "").replace(/"[^"\n]*"?/g, '""');
}

/** How many more brackets JSON text opens than it closes. */
export function depthOf(json: string): number {
  let depth = 0;
  for (const [bracket] of withoutStrings(json).matchAll(/[[\]{}]/g)) depth += "[{".includes(bracket) ? 1 : -1;
  return depth;
}

function sequenceRecord(fields: Fields, isBase64: boolean): ImportRecord {
  const key = bytesField(fields, "sequence", isBase64);
  return { kind: "sequence", key, next: integerField(fields, "next", 0, Number.MAX_SAFE_INTEGER) };
}

/** Checks the limits before the client does, so that an invalid line never replaces a valid one in the write queue. */
function keyRecord(fields: Fields, ignored: readonly string[], isBase64: boolean): ImportRecord {
  const key = bytesField(fields, "key", isBase64);
  const value = bytesField(fields, "value", isBase64);
  if (value.length > LIMITS.valueBytes)
    throw new RheaError(
      "VALUE_TOO_LARGE",
      `"value" has ${value.length} bytes, ${LIMITS.valueBytes} are allowed: split it over several keys`,
    );
  if (isGiven(fields["ttlMs"]))
    return { kind: "key", key, value, ttlMs: integerField(fields, "ttlMs", 1, LIMITS.ttlMs) };
  const expiry = ignored.find(
    (name) => Boolean(fields[name]) && EXPIRY_NAME.test(name.toLowerCase().replace(/[^a-z]/g, "")),
  );
  if (expiry === undefined) return { kind: "key", key, value, ttlMs: undefined };
  throw invalid(`unknown field ${quoteName(expiry)}: did you mean "ttlMs", the time to live in milliseconds?`);
}

function integerField(fields: Fields, name: string, min: number, max: number): number {
  const value = fields[name];
  if (typeof value !== "number") throw wrongType(fields, name, "a number");
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  // A large number has lost digits in parsing, so it is not repeated.
  throw invalid(`"${name}" is ${value > max ? "too large" : value}, expected a whole number from ${min} to ${max}`);
}

/** Reads `name` or `nameBase64`. `--base64 -o json` prints both, with the same text. */
function bytesField(fields: Fields, name: BytesName, isBase64: boolean): Buffer {
  const base64Name = BASE64_NAMES[name];
  if (!isGiven(fields[base64Name])) return decodeField(fields, name, isBase64);
  const bytes = decodeField(fields, base64Name, true);
  const isRedundant = !isGiven(fields[name]) || fields[name] === fields[base64Name];
  if (isRedundant || decodeField(fields, name, isBase64).equals(bytes)) return bytes;
  throw invalid(`"${name}" and "${base64Name}" disagree: remove one of them`);
}

function decodeField(fields: Fields, name: string, isBase64: boolean): Buffer {
  const text = fields[name];
  if (typeof text !== "string") throw wrongType(fields, name, "a string");
  if (isBase64) return decodeBase64(text, `"${name}"`);
  if (text.isWellFormed()) return Buffer.from(text);
  throw invalid(`"${name}" has half of a surrogate pair: use "${name}Base64"`);
}

function wrongType(fields: Fields, name: string, expected: string): RheaError {
  if (fields[name] !== undefined) return invalid(`"${name}" is ${typeName(fields[name])}, expected ${expected}`);
  const present = Object.keys(fields).slice(0, 10).map(quoteName).join(", ") || "no fields";
  return invalid(`"${name}" is missing: the line has ${present}`);
}

function typeName(value: unknown): string {
  if (value === null) return "null";
  if (Array.isArray(value)) return "an array";
  return typeof value === "object" ? "an object" : `a ${typeof value}`;
}
