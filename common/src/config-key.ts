/** One key of a process's configuration: its type, and how a given value is checked and converted. */
import { splitAddress } from "./address.js";
import { parseDuration, parseSize, type ParsedAmount } from "./input/units.js";

/** Type, default and bounds of one key. */
export interface ConfigKey {
  /** `strings`: a YAML list or a comma list. `map`: a YAML map of strings, or `a=b,c=d`. */
  readonly type: "integer" | "string" | "boolean" | "strings" | "map";
  readonly default?: ConfigValue;
  readonly required?: boolean;
  /** Least and greatest integer. */
  readonly min?: number;
  readonly max?: number;
  /** The allowed strings. */
  readonly values?: readonly string[];
  /** The one value that a boolean may have; `doc` says why. */
  readonly only?: boolean;
  /** What strings must look like; `strings`: each of them. Default: anything. */
  readonly format?: "address" | "name";
  /** Whether the strings are paths, in which a leading `~` is the home directory. */
  readonly isPath?: boolean;
  /** The key's description, including its unit. */
  readonly doc: string;
}

/** What a key can hold. */
export type ConfigValue = number | string | boolean | readonly string[] | Readonly<Record<string, string>>;

/** What a `format` accepts, and its description. */
const FORMATS = {
  address: {
    accepts: (text: string) => /^[^\s,]+:\d{1,5}$/.test(text) && splitAddress(text).port <= 65_535,
    description: "host:port",
  },
  name: {
    accepts: (text: string) => /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/.test(text),
    description: "a name of letters, digits, dots, dashes and underscores, 63 characters at most",
  },
} as const;

function isWellFormed(key: ConfigKey, text: unknown): text is string {
  return typeof text === "string" && (key.format === undefined || FORMATS[key.format].accepts(text));
}

function describe(key: ConfigKey): string {
  if (key.only !== undefined) return String(key.only);
  if (key.values !== undefined) return `one of ${key.values.join(", ")}`;
  if (key.type === "integer")
    return `a whole number in ${String(key.min ?? 0)}..${String(key.max ?? Number.MAX_SAFE_INTEGER)}`;
  const description = key.format === undefined ? "string" : FORMATS[key.format].description;
  if (key.type === "strings") return `a list of ${description}${key.format === undefined ? "s" : " entries"}`;
  if (key.type === "boolean") return "a boolean (true or false)";
  if (key.type === "map") return "a map of strings";
  if (key.format !== undefined) return description;
  return `a ${key.type}`;
}

/** Checks a value against its key; undefined if it does not fit. */
function conform(key: ConfigKey, value: unknown): ConfigValue | undefined {
  switch (key.type) {
    case "integer":
      return Number.isSafeInteger(value) &&
        Number(value) >= (key.min ?? 0) &&
        Number(value) <= (key.max ?? Number.MAX_SAFE_INTEGER)
        ? Number(value)
        : undefined;
    case "boolean":
      return typeof value === "boolean" && value === (key.only ?? value) ? value : undefined;
    case "string":
      return isWellFormed(key, value) && (key.values?.includes(value) ?? true) ? value : undefined;
    case "strings":
      return Array.isArray(value) && value.every((item) => isWellFormed(key, item)) ? value : undefined;
    case "map":
      return isStringMap(value) ? value : undefined;
  }
}

function isStringMap(value: unknown): value is Record<string, string> {
  return (
    typeof value === "object" &&
    value !== null &&
    !Array.isArray(value) &&
    Object.values(value).every((item) => typeof item === "string")
  );
}

/** Reads a flag's or variable's text. */
export function parseText(key: ConfigKey, text: string): unknown {
  switch (key.type) {
    case "integer":
      return /^-?\d+$/.test(text) ? Number(text) : text;
    case "boolean":
      return text === "true" ? true : text === "false" ? false : text;
    case "string":
      return text;
    case "strings":
      return text === "" ? [] : text.split(",").map((item) => item.trim());
    case "map":
      return Object.fromEntries(
        text === "" ? [] : text.split(",").map((item) => item.split(/=(.*)/s, 2).map((part) => part.trim())),
      );
  }
}

/** A key's name ends in its unit, so the name decides whether it takes a duration or a size. */
function parseAmount(name: string, text: string): ParsedAmount | undefined {
  if (/(Ms|\.ms)$/.test(name)) return parseDuration(text, "ms");
  return name.endsWith("Bytes") ? parseSize(text) : undefined;
}

/**
 * Checks a value against its key, and converts a size or a duration to a number.
 *
 * @param refuse throws; its argument completes the sentence "the value must be ..."
 */
export function checkValue(
  name: string,
  key: ConfigKey,
  given: unknown,
  refuse: (expected: string) => never,
): ConfigValue {
  const amount = key.type === "integer" && typeof given === "string" ? parseAmount(name, given) : undefined;
  if (amount === undefined) return conform(key, given) ?? refuse(describe(key));
  return conform(key, amount.value) ?? refuse(`${describe(key)} (${amount.problem ?? `it is ${amount.value}`})`);
}
