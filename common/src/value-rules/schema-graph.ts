/** Finds the subschemas that a schema can reach, and refuses one with a mistake. It fetches nothing. */
import { Validator, type Schema, type SchemaDraft, type ValidationOptions } from "@cfworker/json-schema";
import { RheaError } from "../errors.js";
import { intendedFormat } from "./formats.js";
import { isContainer, isObject, type Json, type JsonObject } from "./json.js";
import { draftOf, keywordProblem, subschemasOf } from "./keywords.js";

/** The validator keeps the address of every subschema, once for each `$id` around it. */
const ADDRESS_LIMITS = { length: 4_096, idLength: 256, together: 4 << 20 } as const;
const MAX_PARTS = 15_000;
const BYTES_PER_PART = 700;
/** Each level of combinations copies the names that the levels below it have evaluated. */
const MAX_DEPTH_WITH_UNEVALUATED = 32;
const REFERENCES = ["$ref", "$dynamicRef", "$recursiveRef"];
/** These apply their subschemas to the same value. */
const IN_PLACE = new Set(["allOf", "anyOf", "oneOf", "not", "if", "then", "else", "dependentSchemas", "dependencies"]);

export interface Subschema {
  /** A JSON Pointer, for messages. */
  readonly path: string;
  /** Its keywords as they were written. */
  readonly written: Readonly<JsonObject>;
  /** The subschemas that it applies to the same value, with the keywords that do so. */
  readonly inPlace: [keyword: string, schema: Json][];
}

export interface SchemaGraph {
  readonly root: Json;
  readonly validator: Validator;
  /** By the objects that the validator reads. */
  readonly subschemas: ReadonlyMap<Json, Subschema>;
  readonly hasEmbeddedIds: boolean;
  /** Roughly the memory that it takes. */
  readonly bytes: number;
}

/**
 * Bounds the validator's index. It removes each `$schema`, so that the root's draft holds throughout, and `examples`,
 * which the index would take for schemas.
 */
function prepareForIndex(root: Json): Pick<SchemaGraph, "hasEmbeddedIds" | "bytes"> & { isDynamic: boolean } {
  const found = { hasEmbeddedIds: false, isDynamic: false, bytes: 0 };
  let parts = 0;
  let together = 0;
  const visit = (json: Json, length: number, ids: number, isMap: boolean): void => {
    if ((together += length * ids) > ADDRESS_LIMITS.together || length > ADDRESS_LIMITS.length)
      throw new Error("it is nested too deeply, or its names are too long");
    if ((parts += ids) > MAX_PARTS) throw new Error(`it has over ${MAX_PARTS} objects, lists and references`);
    if (!isContainer(json)) return;
    const { $id, id = $id, $schema, examples, $dynamicRef, $recursiveRef } = json as JsonObject;
    const idLength = typeof id === "string" ? id.length : 0;
    if (idLength > ADDRESS_LIMITS.idLength) throw new Error(`an $id has over ${ADDRESS_LIMITS.idLength} characters`);
    if (typeof $schema === "string") delete (json as JsonObject)["$schema"];
    if (!isMap && Array.isArray(examples)) delete (json as JsonObject)["examples"];
    found.hasEmbeddedIds ||= idLength > 0 && json !== root;
    found.isDynamic ||= ($dynamicRef ?? $recursiveRef) !== undefined;
    for (const [name, child] of Object.entries(json)) {
      if (!isMap && ["const", "enum", "default"].includes(name)) continue;
      if (!isContainer(child) && typeof child !== "boolean" && !REFERENCES.includes(name)) continue;
      const hasNames = !isMap && /^(?:properties|patternProperties|\$defs|definitions|dependen\w+)$/.test(name);
      visit(child, length + idLength + name.length + 1, ids + Number(idLength > 0 && json !== root), hasNames);
    }
  };
  visit(root, 0, 1, false);
  return { ...found, bytes: together + BYTES_PER_PART * parts };
}

function checkKeywords(draft: SchemaDraft, schema: JsonObject, path: string): void {
  for (const [keyword, value] of Object.entries(schema)) {
    const problem = keywordProblem(draft, keyword, value);
    if (problem !== undefined) throw new Error(`${path}/${keyword} ${problem}`);
  }
  const { format, $recursiveRef = "#" } = schema;
  if ($recursiveRef !== "#") throw new Error(`${path}/$recursiveRef must be "#"`);
  const intended = typeof format === "string" ? intendedFormat(format) : undefined;
  if (intended !== undefined) throw new Error(`${path}/format is unknown: did you mean "${intended}"?`);
}

/** Refuses references that never reach a part of the value, which no check could finish. */
function checkDepth(subschemas: SchemaGraph["subschemas"]): void {
  const depths = new Map<Subschema, number | "open">();
  const depthOf = (subschema: Subschema | undefined): number => {
    if (subschema === undefined) return 0;
    const known = depths.get(subschema);
    if (known === "open") throw new Error(`${subschema.path || "it"} refers to itself without end`);
    if (known !== undefined) return known;
    depths.set(subschema, "open");
    // The target of a dynamic reference depends on the path to it.
    const below = subschema.inPlace.filter(([keyword]) => keyword === "$ref" || IN_PLACE.has(keyword));
    const depth = 1 + below.reduce((most, [, child]) => Math.max(most, depthOf(subschemas.get(child))), 0);
    depths.set(subschema, depth);
    return depth;
  };
  const all = [...subschemas.values()];
  const deepest = all.reduce((most, each) => Math.max(most, depthOf(each)), 0);
  const tracks = all.some(({ written }) => "unevaluatedProperties" in written || "unevaluatedItems" in written);
  if (tracks && deepest > MAX_DEPTH_WITH_UNEVALUATED)
    throw new Error(`with unevaluated keywords, combinations may be nested ${MAX_DEPTH_WITH_UNEVALUATED} deep`);
}

function index(root: Json, options: ValidationOptions): Validator {
  try {
    return new Validator(root as Schema, options);
  } catch (cause) {
    throw new Error(`an $id or $ref is repeated or malformed: ${RheaError.from(cause).message}`, { cause });
  }
}

/** Takes over `root`. Throws an Error that names the mistake and its place. */
export function schemaGraph(root: Json, options: ValidationOptions): SchemaGraph {
  if (typeof root !== "boolean" && !isObject(root)) throw new Error("it must be an object");
  const draft = draftOf(isObject(root) ? root["$schema"] : undefined);
  if (draft === undefined) throw new Error("/$schema must name draft 4, 6, 7, 2019-09 or 2020-12 of json-schema.org");
  const { hasEmbeddedIds, isDynamic, bytes } = prepareForIndex(root);
  const validator = index(root, { ...options, defaultDraft: draft });
  const subschemas = new Map<Json, Subschema>();
  const reach = (schema: Json, path: string): void => {
    if (isObject(schema) && !subschemas.has(schema))
      subschemas.set(schema, { path, written: { ...schema }, inPlace: [] });
  };
  reach(root, "");
  // The loop also visits the entries that it adds.
  for (const [schema, { path, written, inPlace }] of subschemas) {
    checkKeywords(draft, written, path);
    for (const [keyword, value] of Object.entries(written)) {
      if (REFERENCES.includes(keyword) && typeof value === "string") {
        const target = validator.resolve(value, schema as Schema) as Json | undefined;
        if (target === undefined)
          throw new Error(`${path}/${keyword} is not in this schema, and nothing is fetched: ${JSON.stringify(value)}`);
        reach(target, value.replace(/^#/, ""));
        inPlace.push([keyword, target]);
      }
      // A definition that nothing refers to has no effect.
      if ((keyword === "$defs" || keyword === "definitions") && !isDynamic) continue;
      for (const [below, child] of subschemasOf(draft, keyword, value)) {
        reach(child, `${path}/${keyword}${below}`);
        if (IN_PLACE.has(keyword)) inPlace.push([keyword, child]);
      }
    }
  }
  checkDepth(subschemas);
  return { root, validator, subschemas, hasEmbeddedIds, bytes };
}
