/**
 * Translates the output of `consul kv export` and `etcdctl get -w json` into import lines. Both use the field names of
 * our own format, but hold base64.
 */
import { RheaError } from "@rhea/common";
import { decodeBase64 } from "../base64.js";
import { MAX_LINE_BYTES, type Line } from "./lines.js";
import { depthOf, quoteName, type Fields } from "./record.js";

/** All records of a whole export have the number of its first line. */
export type NumberedLine = readonly [lineNumber: number, line: Line];

type Source = "Consul" | "etcd";

const CONSUL_FIELDS = ["key", "flags", "value", "namespace", "partition", "ttlMs"];
const ETCD_RESPONSE_FIELDS = ["header", "kvs", "more", "count"];
const ETCD_METADATA = ["create_revision", "mod_revision", "version", "lease"];
/** Saves parsing ordinary lines twice. */
const MAY_BE_FOREIGN = /"(?:flags|mod_revision|header)"/;
/** An array, etcd's response or an indented object. Any other line stands alone, even if it is not closed. */
const DOCUMENT_START = /^\s*(?:\[|\{\s*(?:$|"header"))/;

const isObject = (value: unknown): value is Fields => typeof value === "object" && value !== null;
const hasOnly = (fields: Fields, names: readonly string[]) => Object.keys(fields).every((name) => names.includes(name));

/** Takes the lines of one input in order. Those that belong to no foreign export come out unchanged. */
export class ForeignExports {
  readonly #warn: (lineNumber: number, message: string) => void;
  /** Decided by the first record with a source's fields, because later text may be valid base64 by chance. */
  readonly #isEncoded = new Map<Source, boolean>();
  /** A document whose closing bracket has not come yet. */
  #open: { readonly lineNumber: number; readonly lines: string[]; length: number; depth: number } | undefined;

  constructor(warn: (lineNumber: number, message: string) => void) {
    this.#warn = warn;
  }

  /** Returns the lines that are now ready to import. */
  push(lineNumber: number, line: Line): NumberedLine[] {
    if (typeof line !== "string") return [...this.flush(), [lineNumber, line]];
    if (DOCUMENT_START.test(line)) this.#open ??= { lineNumber, lines: [], length: 0, depth: 0 };
    const open = this.#open;
    if (open === undefined) return this.#translate(lineNumber, line) ?? [[lineNumber, line]];
    open.lines.push(line);
    open.length += line.length + 1;
    open.depth += depthOf(line);
    return open.depth <= 0 || open.length > MAX_LINE_BYTES ? this.flush() : [];
  }

  /** Returns what is still buffered. Call it at the end of the input. */
  flush(): NumberedLine[] {
    if (this.#open === undefined) return [];
    const { lineNumber, lines, length } = this.#open;
    this.#open = undefined;
    const json = lines.join("\n");
    if (/^\s*\[\s*\]\s*$/.test(json)) return [];
    const translated = this.#translate(lineNumber, json);
    if (translated !== undefined) return translated;
    // `parseRecord` takes an indented record, and says what is wrong with a broken export.
    const isWhole = length <= MAX_LINE_BYTES && (MAY_BE_FOREIGN.test(json) || tryParse(json) !== undefined);
    return isWhole ? [[lineNumber, json]] : lines.map((line, index) => [lineNumber + index, line]);
  }

  #translate(lineNumber: number, json: string): NumberedLine[] | undefined {
    const parsed = MAY_BE_FOREIGN.test(json) ? tryParse(json) : undefined;
    if (!isObject(parsed)) return undefined;
    const source = sourceOf(parsed);
    if (source === undefined) return translateDocument(parsed)?.map((line) => [lineNumber, line]);
    // The entry of a folder reads the same either way, so it must not decide.
    if (source === "Consul" && parsed["value"] === "") return [[lineNumber, translateRecord(source, parsed)]];
    if (!this.#isEncoded.has(source)) {
      const isEncoded = !(decodedKey(source, parsed) instanceof RheaError);
      this.#isEncoded.set(source, isEncoded);
      const how = isEncoded
        ? ", so such lines are decoded from base64: --no-detect imports them as text"
        : " but is not base64, so such lines are imported as text";
      this.#warn(lineNumber, `it has the fields of ${source}'s export${how}`);
    }
    return this.#isEncoded.get(source) === true ? [[lineNumber, translateRecord(source, parsed)]] : undefined;
  }
}

function tryParse(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    // `parseRecord` reports it.
    return undefined;
  }
}

function sourceOf(record: unknown): Source | undefined {
  if (!isObject(record) || typeof record["key"] !== "string" || "valueBase64" in record) return undefined;
  if ("create_revision" in record && "mod_revision" in record) return "etcd";
  const isConsul = typeof record["flags"] === "number" && "value" in record && hasOnly(record, CONSUL_FIELDS);
  return isConsul ? "Consul" : undefined;
}

/** Undefined unless it is etcd's range response, or an array of foreign records. */
function translateDocument(document: Fields): Line[] | undefined {
  const isResponse = isObject(document["header"]) && hasOnly(document, ETCD_RESPONSE_FIELDS);
  const records: unknown = isResponse ? (document["kvs"] ?? []) : document;
  if (!Array.isArray(records)) return undefined;
  const lines: Line[] = [];
  for (const record of records) {
    const source = sourceOf(record);
    if (source === undefined) return undefined;
    lines.push(translateRecord(source, record as Fields));
  }
  if (records.length > 0 && !records.some((record: Fields) => "value" in record)) {
    const advice = "repeat it without --keys-only, or pipe it through jq -c '.kvs[]' if all values are empty";
    return [new RheaError("INVALID_ARGUMENT", `etcd's export has no values: ${advice}`)];
  }
  if (document["more"] === true)
    lines.push(new RheaError("INVALID_ARGUMENT", "etcd has more keys than this export: repeat it without --limit"));
  return lines;
}

/** Returns an error if a field that the source encodes is not base64. */
function decodedKey(source: Source, { key, value }: Fields): Buffer | RheaError {
  const text = String(key);
  try {
    const bytes = source === "etcd" ? decodeBase64(text, `key ${quoteName(text)}`) : Buffer.from(text);
    if (typeof value === "string") decodeBase64(value, `the value of ${quoteName(bytes.toString())}`);
    return bytes;
  } catch (thrown) {
    return RheaError.from(thrown);
  }
}

function translateRecord(source: Source, record: Fields): Line {
  const key = decodedKey(source, record);
  if (key instanceof RheaError) return key;
  if (Number(record["lease"] ?? 0) !== 0 && typeof record["ttlMs"] !== "number") {
    const why = `key ${quoteName(key.toString())} has a lease, whose TTL the export lacks`;
    return new RheaError("INVALID_ARGUMENT", `${why}: add "ttlMs", or remove "lease" to keep the key forever`);
  }
  // The remaining fields, such as flags that are set, get the usual warning that they are not imported.
  const dropped = ["key", "value", ...ETCD_METADATA, ...(record["flags"] === 0 ? ["flags"] : [])];
  const others = Object.fromEntries(Object.entries(record).filter(([name]) => !dropped.includes(name)));
  // etcd omits an empty value.
  return JSON.stringify({ ...others, keyBase64: key.toString("base64"), valueBase64: record["value"] ?? "" });
}
