/** Recognises the rules that stores of feature level 14 enforce, which may be set during an upgrade. */
import { countNodes, isObject, type Json } from "./json.js";
import { subschemasOf } from "./keywords.js";
import { compilePattern } from "./patterns.js";
import type { ValueRule } from "./rules.js";

/** For all rules together. Those stores allow 10,000 states, which are compiled and not estimated. */
const LIMITS = { bytes: 16 << 10, nodes: 1_000, patternLength: 256, states: 5_000 } as const;
/** Their validator refuses other keywords, or takes them only in some combinations. */
const BASIC = new Set([
  ...["default", "type", "enum", "const", "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"],
  ...["minLength", "maxLength", "pattern", "items", "prefixItems", "minItems", "maxItems", "uniqueItems"],
  ...["properties", "additionalProperties", "propertyNames", "required", "minProperties", "maxProperties"],
  ...["allOf", "anyOf", "oneOf", "not"],
]);
const NOTES: Readonly<Record<string, string>> = { title: "string", description: "string", examples: "array" };

function isBasic(schema: Json, used: { states: number }): boolean {
  if (!isObject(schema)) return true;
  return Object.entries(schema).every(([keyword, value]) => {
    if (keyword === "$schema") return value === "https://json-schema.org/draft/2020-12/schema";
    if (keyword === "pattern" && typeof value === "string") {
      if (value.length > LIMITS.patternLength || /\(\?<?[=!]|\\[pP]\{\w{3}/.test(value)) return false;
      compilePattern(value, used);
      if (used.states > LIMITS.states) return false;
    }
    if (Object.hasOwn(NOTES, keyword)) return (Array.isArray(value) ? "array" : typeof value) === NOTES[keyword];
    if (Array.isArray(value) && ["enum", "required", "type"].includes(keyword))
      return value.length > 0 && new Set(value).size === value.length;
    return BASIC.has(keyword) && subschemasOf("2020-12", keyword, value).every(([, child]) => isBasic(child, used));
  });
}

/** False if in doubt. The rules must have passed `compileRules`. */
export function areBasicRules(rules: readonly ValueRule[]): boolean {
  if (rules.reduce((sum, { schema }) => sum + Buffer.byteLength(schema), 0) > LIMITS.bytes) return false;
  const [schemas, used] = [rules.map(({ schema }) => JSON.parse(schema) as Json), { states: 0 }];
  if (countNodes(schemas) > LIMITS.nodes) return false;
  return schemas.every((schema) => isBasic(schema, used));
}
