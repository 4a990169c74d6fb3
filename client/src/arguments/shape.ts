/**
 * Checks the properties of an options object or list entry. An unknown property is refused only if it evidently asks
 * for something that would not happen. All others pass, because callers add fields of their own and share one object
 * between calls.
 */
import { RheaError } from "@rhea/common";
import { describing, isObject, mismatch, type Check } from "./checks.js";

type Properties = Readonly<Record<string, unknown>>;

/**
 * A property's check, optionally with the names that other libraries use for it, separated by spaces. Null and
 * undefined are checked only in a `condition`.
 */
export type Field = Check | readonly [check: Check, aliases: string];

/** Properties that a call must not ignore. */
export interface UnsupportedOption {
  /** Separated by spaces. Case, hyphens and underscores do not matter. */
  readonly names: string;
  /** What to do instead. */
  readonly advice: string;
  /** Whether ignoring this value would change the result. Default: unless it is false. */
  readonly when?: (value: unknown, object: Properties) => boolean;
  /** Whether null and undefined count as values too; default false. */
  readonly includesNullish?: boolean;
}

/** Bounds the memory for objects whose property names are data. */
const MAX_CACHED_NAMES = 256;
/** Shorter names are one edit away from too many ordinary words, so only swapped letters count in them. */
const MIN_TYPO_LENGTH = 5;
const UNIT = /^(?:in)?(?:[mnu]?s|m?secs?|(?:milli)?seconds?|millis|mins?|minutes|hours|days|bytes|size|[kmg]i?b)?$/;

const normalize = (name: string): string => name.toLowerCase().replace(/[-_.]/g, "");
const listed = (names: string): string[] => names.split(" ").map(normalize);

/**
 * Whether one letter is inserted, deleted, replaced or swapped with the next. `label` for `labels` is another word, not
 * a typo.
 */
function isTypo(given: string, name: string): boolean {
  if (`${given}s` === name) return false;
  let at = 0;
  while (at < name.length && given[at] === name[at]) at++;
  const [a, b] = [given.slice(at), name.slice(at)];
  if (a.charAt(1) + a.charAt(0) + a.slice(2) === b) return true;
  return name.length >= MIN_TYPO_LENGTH && (a.slice(1) === b || a === b.slice(1) || a.slice(1) === b.slice(1));
}

/**
 * Returns a refusal if the normalized name `given` is an alias or misspelling of the field. It does not apply if the
 * field is given as well.
 */
function misnaming(given: string, name: string, field: Field): UnsupportedOption[] {
  const stem = name.replace(/(?:Ms|Bytes)$/, "");
  const matches = (other: string): boolean =>
    given === other || (stem !== name && given.startsWith(other) && UNIT.test(given.slice(other.length)));
  const isMisspelt = matches(normalize(stem)) || isTypo(given, normalize(name)) || isTypo(given, normalize(stem));
  if (!isMisspelt && (typeof field === "function" || !listed(field[1]).some(matches))) return [];
  const advice = `use ${name}${name.endsWith("Ms") ? ", in milliseconds" : ""}`;
  // etcd's `lease: 0` and Redis's `ttl: -1` ask for no expiry, which is the default.
  const isDefault = (value: unknown): boolean =>
    (value === false && !isMisspelt) || (name === "ttlMs" && (value === 0 || value === "0" || value === -1));
  return [{ names: given, advice, when: (value, object) => object[name] === undefined && !isDefault(value) }];
}

/** Makes the check of settings that the cluster keeps. Every unknown property is refused, because it would be lost. */
export function exactShape(
  fields: Readonly<Record<string, Field>>,
  refusals: readonly UnsupportedOption[] = [],
  required: readonly string[] = [],
): Check {
  const check = shape(fields, refusals, required);
  return describing(check.fields, (object, path) => {
    check(object, path);
    const [unknown] = Object.entries(object as Properties).filter(
      ([name, value]) => !Object.hasOwn(fields, name) && value !== undefined && value !== null,
    );
    if (unknown === undefined) return;
    const known = Object.keys(fields).join(", ");
    throw new RheaError("INVALID_ARGUMENT", `${path}.${unknown[0]} is not supported: the fields are ${known}`);
  });
}

/** Makes the check of an object. `required` fields are checked also when they are absent. */
export function shape(
  fields: Readonly<Record<string, Field>>,
  refusals: readonly UnsupportedOption[] = [],
  required: readonly string[] = [],
): Check {
  const entries = Object.entries(fields);
  const checks = new Map(entries.map(([name, field]) => [name, typeof field === "function" ? field : field[0]]));
  const cache = new Map<string, readonly UnsupportedOption[]>();
  const refusalsOf = (property: string): readonly UnsupportedOption[] => {
    const given = normalize(property);
    const explicit = refusals.filter(({ names }) => listed(names).includes(given));
    const found = explicit.length > 0 ? explicit : entries.flatMap(([name, field]) => misnaming(given, name, field));
    if (cache.size < MAX_CACHED_NAMES) cache.set(property, found);
    return found;
  };
  return describing(checks, (object, path) => {
    if (!isObject(object)) throw mismatch(path, object, `an object { ${[...checks.keys()].join(", ")} }`);
    for (const name in object) {
      const check = checks.get(name);
      if (check !== undefined) {
        const value = object[name];
        if ((value !== undefined && value !== null) || check.isCondition === true) check(value, `${path}.${name}`);
        continue;
      }
      for (const { advice, when, includesNullish = false } of cache.get(name) ?? refusalsOf(name)) {
        const value = object[name];
        const isGiven = includesNullish || (value !== undefined && value !== null);
        if (isGiven && (when?.(value, object) ?? value !== false))
          throw new RheaError("INVALID_ARGUMENT", `${path}.${name} is not supported: ${advice}`);
      }
    }
    for (const name of required) {
      const value = object[name];
      if (value === undefined || value === null) checks.get(name)?.(value, `${path}.${name}`);
    }
  });
}
