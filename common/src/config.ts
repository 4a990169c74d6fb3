/**
 * Configuration of a process: one name per key in YAML (`raft: {tickMs: 100}`), flag (`--raft.tick-ms 100`) and
 * environment (`RHEA_RAFT_TICK_MS`). Flags win over the environment, that over the file, that over the default.
 */
import { flagName, parseFlags } from "./config-flags.js";
import { checkValue, parseText, type ConfigKey, type ConfigValue } from "./config-key.js";
import { RheaError } from "./errors.js";
import { fileError } from "./input/file-error.js";
import { parseYaml, type YamlDocument } from "./input/yaml.js";

/** All keys of a process by dotted name. */
export type ConfigSchema = Readonly<Record<string, ConfigKey>>;

interface TypeOf {
  integer: number;
  string: string;
  boolean: boolean;
  strings: readonly string[];
  map: Readonly<Record<string, string>>;
}

/** The values by dotted name; a key without default that is not required may be undefined. */
export type ConfigOf<S extends ConfigSchema> = {
  readonly [K in keyof S]: S[K] extends { readonly required: true } | { readonly default: ConfigValue }
    ? TypeOf[S[K]["type"]]
    : TypeOf[S[K]["type"]] | undefined;
};

/** Where values come from. */
export interface ConfigSources {
  readonly file?: { readonly name: string; readonly text: string | Uint8Array };
  /** Reads the file that `--config` names, which takes the place of `file`. */
  readonly readFile?: (name: string) => Uint8Array;
  /** Arguments after the program's name. */
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Applied to the values of keys that are paths. Default: they stay as given. */
  readonly expandPath?: ExpandPath | undefined;
}

type ExpandPath = (path: string) => string;

/** `raft.tickMs` -> `RHEA_RAFT_TICK_MS`. */
export function envName(key: string): string {
  return `RHEA_${key.replace(/[A-Z]/g, "_$&").replaceAll(".", "_").toUpperCase()}`;
}

function refuse(message: string): never {
  throw new RheaError("INVALID_CONFIG", message);
}

function withPathsExpanded(
  key: ConfigKey,
  value: ConfigValue | undefined,
  expand: ExpandPath | undefined,
): ConfigValue | undefined {
  if (key.isPath !== true || expand === undefined) return value;
  if (Array.isArray(value)) return value.map((path: string) => expand(path));
  return typeof value === "string" ? expand(value) : value;
}

function readText(name: string, key: ConfigKey, text: string | undefined, from: string): ConfigValue | undefined {
  if (text === undefined) return undefined;
  return checkValue(name, key, parseText(key, text), (expected) =>
    refuse(`${from}: "${text}" is not ${expected} (${key.doc})`),
  );
}

/** Values of the YAML file by dotted key. Several documents are combined; no key may be set twice. */
function readFile(schema: ConfigSchema, file: NonNullable<ConfigSources["file"]>): Map<string, ConfigValue> {
  const known = Object.keys(schema);
  const found = new Map<string, ConfigValue>();
  const visit = (document: YamlDocument, value: unknown, path: readonly string[]): void => {
    function fail(at: "key" | "value", message: string): never {
      throw fileError(file.name, [document.locate({ path, atKey: at === "key", message })]);
    }
    const name = path.join(".");
    const key = Object.hasOwn(schema, name) ? schema[name] : undefined;
    if (found.has(name)) fail("key", `"${name}" is set twice`);
    if (key !== undefined) {
      found.set(
        name,
        checkValue(name, key, value, (expected) => fail("value", `"${name}" must be ${expected}: ${key.doc}`)),
      );
      return;
    }
    if (path.length > 0 && !known.some((one) => one.startsWith(`${name}.`)))
      fail("key", `unknown key "${name}"; known: ${known.join(", ")}`);
    if (typeof value !== "object" || value === null || Array.isArray(value))
      fail("value", `expected a map of keys${name === "" ? "" : ` under "${name}"`}`);
    for (const [step, child] of Object.entries(value)) visit(document, child, [...path, step]);
  };
  for (const document of parseYaml(file.name, file.text)) visit(document, document.value, []);
  return found;
}

/**
 * Loads a process's configuration. Throws INVALID_CONFIG naming file, line and column (or the flag or variable), what
 * is wrong and what is allowed.
 */
export function loadConfig<S extends ConfigSchema>(schema: S, sources: ConfigSources): ConfigOf<S> {
  const flags = parseFlags(schema, sources.argv);
  const named = flags.get("config");
  if (named === "") refuse("--config needs a file name");
  const given =
    named === undefined
      ? sources.file
      : { name: named, text: sources.readFile?.(named) ?? refuse("--config is not supported") };
  const file = given === undefined ? new Map<string, ConfigValue>() : readFile(schema, given);
  const result: Record<string, ConfigValue | undefined> = {};
  for (const [name, key] of Object.entries(schema)) {
    const variable = envName(name);
    const fromEnv = readText(name, key, sources.env[variable], variable);
    const value = readText(name, key, flags.get(name), flagName(name)) ?? fromEnv ?? file.get(name) ?? key.default;
    if (value === undefined && key.required === true) {
      refuse(`"${name}" is missing: set it in the file, with ${flagName(name)} or with ${variable} (${key.doc})`);
    }
    result[name] = withPathsExpanded(key, value, sources.expandPath);
  }
  return Object.freeze(result) as ConfigOf<S>;
}

/**
 * The same checks for options in code: nested objects, as the file would have them. A key that is undefined is absent.
 * Throws INVALID_CONFIG.
 *
 * @param source who is given the options, for messages
 * @param others keys that the caller checks itself
 */
export function checkConfig<S extends ConfigSchema>(
  schema: S,
  options: unknown,
  {
    source,
    others,
    expandPath,
  }: { readonly source: string; readonly others: readonly string[] } & Pick<ConfigSources, "expandPath">,
): ConfigOf<S> {
  const known = Object.keys(schema);
  const found = new Map<string, ConfigValue>();
  const visit = (group: unknown, prefix: string): void => {
    if (typeof group !== "object" || group === null || Array.isArray(group))
      refuse(`${source}: expected an object${prefix === "" ? " of options" : ` under "${prefix.slice(0, -1)}"`}`);
    for (const [step, given] of Object.entries(group)) {
      const name = prefix + step;
      const key = Object.hasOwn(schema, name) ? schema[name] : undefined;
      if (given === undefined || others.includes(name)) continue;
      if (key !== undefined)
        found.set(
          name,
          checkValue(name, key, given, (expected) => refuse(`${source}: "${name}" must be ${expected}: ${key.doc}`)),
        );
      else if (known.some((one) => one.startsWith(`${name}.`))) visit(given, `${name}.`);
      else refuse(`${source}: unknown key "${name}"; known: ${[...known, ...others].join(", ")}`);
    }
  };
  visit(options, "");
  const values = Object.entries(schema).map(([name, key]) => {
    const value = found.get(name) ?? key.default;
    if (value === undefined && key.required === true) refuse(`${source}: "${name}" is missing (${key.doc})`);
    return [name, withPathsExpanded(key, value, expandPath)];
  });
  return Object.freeze(Object.fromEntries(values)) as ConfigOf<S>;
}
