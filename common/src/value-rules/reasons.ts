/** Turns the validator's errors into one reason. It names fields and quotes the schema, but never a field's value. */
import type { OutputUnit } from "@cfworker/json-schema";
import { isContainer, type Json, type JsonObject } from "./json.js";
import type { SchemaGraph } from "./schema-graph.js";

/** Under this keyword, a subschema that Rhea has added says what its failure means. */
export const OWN_REASON = "\0reason";
const MAX_LENGTH = 500;
const SHOWN_ALTERNATIVES = 4;

/** A check of Rhea's own, which a subschema has as its `pattern`, because the validator hands that to its caller. */
export interface StringCheck {
  readonly demand: string;
  test(text: string): boolean;
}

interface Cause {
  /** A JSON Pointer into the value. */
  readonly field: string;
  readonly demand: string;
  readonly keyword: string;
}

const decode = (pointer: string): string =>
  pointer.replace(/(?:%[\dA-F]{2})+/g, (run) => Buffer.from(run.replaceAll("%", ""), "hex").toString());
const quote = (json: Json | undefined): string => JSON.stringify(json ?? null).slice(0, 200);

/** The subschema that has the failed keyword, or an added one on the way to it. */
function subschemaAt({ keywordLocation }: OutputUnit, { root, subschemas }: SchemaGraph): Readonly<JsonObject> {
  let at: Json | undefined = root;
  for (const step of keywordLocation.split("/").slice(1, -1)) {
    if (!isContainer(at) || OWN_REASON in at) break;
    const name = decode(step).replaceAll("~1", "/").replaceAll("~0", "~");
    const reference: [string, Json] | undefined = name.startsWith("$")
      ? subschemas.get(at)?.inPlace.find(([keyword]) => keyword === name)
      : undefined;
    at = reference === undefined ? (at as JsonObject)[name] : reference[1];
  }
  return isContainer(at) ? (at as JsonObject) : {};
}

function demandOf({ keyword, params = {} }: OutputUnit, schema: Readonly<JsonObject>): string | undefined {
  const bound = keyword in schema ? quote(schema[keyword]) : "its bound";
  const { exclusive, expectedType = [], actualType, missingProperty, limit, matches } = params;
  const counted = /^(min|max)(Items|Properties|Contains)$/.exec(keyword);
  if (counted !== null) {
    const nouns = {
      Items: "items",
      Properties: "properties",
      Contains: "items that match contains",
    };
    return `must have at ${counted[1] === "min" ? "least" : "most"} ${limit} ${nouns[counted[2] as keyof typeof nouns]}`;
  }
  if (missingProperty !== undefined) {
    const trigger = params.property === undefined ? "" : `, because it has ${quote(params.property)}`;
    return `must have the property ${quote(missingProperty)}${trigger}`;
  }
  const demands: Readonly<Record<string, string | undefined>> = {
    false: "is not allowed",
    type: `must be ${[expectedType].flat().join(" or ")}, not ${actualType}`,
    const: `must be ${bound}`,
    enum: `must be one of ${bound}`,
    minimum: `must be ${exclusive === true ? ">" : ">="} ${bound}`,
    maximum: `must be ${exclusive === true ? "<" : "<="} ${bound}`,
    exclusiveMinimum: `must be > ${bound}`,
    exclusiveMaximum: `must be < ${bound}`,
    multipleOf: `must be a multiple of ${bound}`,
    pattern: `must match the pattern ${bound}`,
    format: `must have the format ${bound}`,
    not: `must not match ${bound}`,
    contains: `must have an item that matches ${bound}`,
    oneOf: matches === 0 ? undefined : `must match only one schema of oneOf, and matches ${matches}`,
  };
  return demands[keyword];
}

/** Of the alternatives that all failed, describes those that the value was most likely meant for. */
function amongAlternatives(error: OutputUnit, rest: readonly OutputUnit[], graph: SchemaGraph): Cause | undefined {
  const [prefix, field] = [`${error.keywordLocation}/`, decode(error.instanceLocation.slice(1))];
  const below = rest.filter(({ keywordLocation }) => keywordLocation.startsWith(prefix));
  const branches = Map.groupBy(below, ({ keywordLocation }) => parseInt(keywordLocation.slice(prefix.length), 10));
  const causes = [...branches.values()].map((errors) => causeOf(errors, graph));
  const ofSameType = causes.filter((cause) => cause.keyword !== "type" || cause.field !== field);
  // A property with a constant usually says which alternative is meant.
  const meant = ofSameType.filter((cause) => cause.keyword !== "const" || cause.field === field);
  const shown = [meant, ofSameType, causes].find(({ length }) => length > 0) ?? [];
  const [first] = shown;
  if (first === undefined || shown.length === 1) return first;
  const demands = new Set(shown.map((cause) => (cause.field === first.field ? cause.demand : sentenceOf(cause))));
  const more = demands.size > SHOWN_ALTERNATIVES ? ["match another alternative"] : [];
  return { ...first, demand: [...demands.values().take(SHOWN_ALTERNATIVES), ...more].join(", or ") };
}

/** The validator lists each error before its causes. */
function causeOf(errors: readonly OutputUnit[], graph: SchemaGraph): Cause {
  const [error, ...rest] = errors as [OutputUnit, ...OutputUnit[]];
  const [{ keyword, params }, schema] = [error, subschemaAt(error, graph)];
  const ownCheck = keyword === "pattern" ? (schema["pattern"] as Partial<StringCheck> | undefined) : undefined;
  const written = graph.subschemas.get(schema)?.written ?? schema;
  const field = decode(error.instanceLocation.slice(1));
  const demand = (schema[OWN_REASON] as string | undefined) ?? ownCheck?.demand ?? demandOf(error, written);
  if (demand !== undefined) return { field, demand, keyword };
  const unknown = { field, demand: `does not match ${keyword}`, keyword };
  if (keyword === "anyOf" || keyword === "oneOf") return amongAlternatives(error, rest, graph) ?? unknown;
  if (rest.length === 0) return unknown;
  const cause = causeOf(rest, graph);
  if (keyword !== "propertyNames") return cause;
  return { field, demand: `has the property ${quote(params?.property)}, whose name ${cause.demand}`, keyword };
}

const sentenceOf = ({ field, demand }: Cause): string => `${field.slice(0, 200) || "it"} ${demand}`;

/** `errors` is not empty. */
export function reasonOf(errors: readonly OutputUnit[], graph: SchemaGraph): string {
  return sentenceOf(causeOf(errors, graph)).slice(0, MAX_LENGTH);
}
