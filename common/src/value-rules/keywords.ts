/**
 * The keywords of each draft, and what their values must be. The validator ignores what it does not know, so a
 * misspelt keyword, or one of another draft, would guard nothing.
 */
import type { SchemaDraft } from "@cfworker/json-schema";
import { Decimal } from "./decimal.js";
import { isNumber, isObject, type Json } from "./json.js";

/** Draft 7 only adds keywords to draft 6. The address without a number means the latest draft. */
const DRAFTS: ReadonlyMap<string, SchemaDraft> = new Map([
  ["draft-04/", "4"],
  ["draft-06/", "7"],
  ["draft-07/", "7"],
  ["draft/2019-09/", "2019-09"],
  ["draft/2020-12/", "2020-12"],
  ["", "2020-12"],
]);

/** Undefined for another dialect. */
export function draftOf(declared: Json | undefined): SchemaDraft | undefined {
  if (typeof declared !== "string") return declared === undefined ? "2020-12" : undefined;
  return DRAFTS.get(/^https?:\/\/json-schema\.org\/(.*)schema#?$/.exec(declared)?.[1] ?? "none");
}

const TYPES: readonly unknown[] = ["array", "boolean", "integer", "null", "number", "object", "string"];
const isText = (json: Json): boolean => typeof json === "string";
const isSchema = (json: Json): boolean => typeof json === "boolean" || isObject(json);
const listOf = (isItem: (json: Json) => boolean) => (json: Json) => Array.isArray(json) && json.every(isItem);
const mapOf = (isValue: (json: Json) => boolean) => (json: Json) =>
  isObject(json) && Object.values(json).every(isValue);
const isCount = (json: Json): boolean =>
  isNumber(json) && Decimal.from(json).sign >= 0 && Decimal.from(json).isMultipleOf(Decimal.from(1));

const SHAPES = {
  anything: () => true,
  "a string": isText,
  "true or false": (json: Json) => typeof json === "boolean",
  "a number": isNumber,
  "a number above 0": (json: Json) => isNumber(json) && Decimal.from(json).sign > 0,
  "a whole number from 0": isCount,
  "a list": Array.isArray,
  "a list of names": listOf(isText),
  "a map of lists of names": mapOf(listOf(isText)),
  "array, boolean, integer, null, number, object or string": (json: Json) =>
    [json].flat().length > 0 && [json].flat().every((type) => TYPES.includes(type)),
  "a schema": isSchema,
  "a list of schemas": (json: Json) => listOf(isSchema)(json) && (json as Json[]).length > 0,
  "a schema or a list of schemas": (json: Json) => isSchema(json) || listOf(isSchema)(json),
  "a map of schemas": mapOf(isSchema),
  "a map of schemas or lists of names": mapOf((json) => isSchema(json) || listOf(isText)(json)),
} as const;

type Shape = keyof typeof SHAPES;
type Keywords = ReadonlyMap<string, Shape>;

function keywords(...groups: (Keywords | Partial<Record<Shape, string>>)[]): Map<string, Shape> {
  const entriesOf = (group: object) =>
    Object.entries(group as Record<Shape, string>).flatMap(([shape, names]) =>
      names.split(" ").map((name) => [name, shape as Shape] as const),
    );
  return new Map(groups.flatMap((group) => (group instanceof Map ? [...(group as Keywords)] : entriesOf(group))));
}

const ANNOTATIONS = keywords(
  { anything: "$schema $comment $vocabulary title description default examples deprecated readOnly writeOnly" },
  // Those of OpenAPI, pydantic and editors.
  { anything: "example externalDocs discriminator markdownDescription deprecationMessage defaultSnippets" },
  { anything: "enumDescriptions markdownEnumDescriptions markdownDeprecationMessage enumNames doNotSuggest" },
  { anything: "allowComments allowTrailingCommas errorMessage patternErrorMessage" },
);
const ALL_DRAFTS = keywords(ANNOTATIONS, {
  "a string": "$ref pattern format contentEncoding contentMediaType",
  "true or false": "uniqueItems nullable",
  "a number": "minimum maximum",
  "a number above 0": "multipleOf",
  "a whole number from 0": "minLength maxLength minItems maxItems minProperties maxProperties",
  "a list": "enum",
  "a list of names": "required",
  "array, boolean, integer, null, number, object or string": "type",
  "a schema": "not additionalProperties",
  "a list of schemas": "allOf anyOf oneOf",
  "a map of schemas": "properties patternProperties definitions $defs",
  "a map of schemas or lists of names": "dependencies",
});
const UNTIL_2019 = keywords({ "a schema or a list of schemas": "items", "a schema": "additionalItems" });
const FROM_7 = keywords(ALL_DRAFTS, {
  anything: "const",
  "a string": "$id",
  "a number": "exclusiveMinimum exclusiveMaximum",
  "a schema": "contains propertyNames if then else",
});
const FROM_2019 = keywords(FROM_7, {
  anything: "$recursiveAnchor",
  "a string": "$anchor",
  "a whole number from 0": "minContains maxContains",
  "a map of lists of names": "dependentRequired",
  "a schema": "unevaluatedItems unevaluatedProperties contentSchema",
  "a map of schemas": "dependentSchemas",
});
const KEYWORDS: Readonly<Record<SchemaDraft, Keywords>> = {
  4: keywords(ALL_DRAFTS, UNTIL_2019, { "a string": "id", "true or false": "exclusiveMinimum exclusiveMaximum" }),
  7: keywords(FROM_7, UNTIL_2019),
  "2019-09": keywords(FROM_2019, UNTIL_2019, { "a string": "$recursiveRef" }),
  "2020-12": keywords(FROM_2019, {
    "a string": "$dynamicRef $dynamicAnchor",
    "a schema": "items",
    "a list of schemas": "prefixItems",
  }),
};

/** Why this keyword or its value is wrong, if it is. */
export function keywordProblem(draft: SchemaDraft, keyword: string, value: Json): string | undefined {
  if (keyword.startsWith("x-")) return undefined;
  const shape = KEYWORDS[draft].get(keyword);
  if (shape !== undefined && SHAPES[shape](value)) return undefined;
  const other = Object.entries(KEYWORDS).findLast(([, known]) => {
    const wanted = known.get(keyword);
    return wanted !== undefined && SHAPES[wanted](value);
  });
  if (other !== undefined) return `is written for draft ${other[0]}, but $schema selects ${draft}`;
  if (shape !== undefined) return `must be ${shape}`;
  return "is an unknown keyword: correct it, or begin it with x- if it is only a note";
}

/** The subschemas in a keyword's valid value, by their paths below it. */
export function subschemasOf(draft: SchemaDraft, keyword: string, value: Json): [path: string, schema: Json][] {
  const shape = KEYWORDS[draft].get(keyword) ?? "";
  if (!shape.includes("schema")) return [];
  if (!shape.includes("map") && !Array.isArray(value)) return [["", value]];
  return Object.entries(value as object).flatMap(([name, child]: [string, Json]) =>
    isSchema(child) ? [[`/${name}`, child]] : [],
  );
}
