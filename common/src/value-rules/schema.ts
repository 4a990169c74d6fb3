/**
 * Runs a schema that an untrusted team wrote, on a store that others share. The validator's `maxEvaluations` leaves out
 * the work within a subschema, so each subschema is extended to charge its whole evaluation to the budget.
 */
import { isUtf8 } from "node:buffer";
import type { Schema } from "@cfworker/json-schema";
import { RheaError } from "../errors.js";
import { metered, spend } from "./budget.js";
import { Decimal } from "./decimal.js";
import { longestWithDuplicates } from "./duplicates.js";
import { ADDED_FORMATS, decodeBase64, stepsPerCharacter } from "./formats.js";
import { ReadError, countNodes, isContainer, isNumber, mapNumbers } from "./json.js";
import type { Document, Json, JsonObject } from "./json.js";
import { compilePattern, type Pattern } from "./patterns.js";
import { readJson } from "./read-json.js";
import { OWN_REASON, reasonOf, type StringCheck } from "./reasons.js";
import { schemaGraph, type SchemaGraph, type Subschema } from "./schema-graph.js";
import { StandIns } from "./stand-ins.js";

const STEPS = { evaluation: 4, dynamicScope: 2_500, shortUniqueItems: 100, readError: 500 } as const;
/** No part of a value that is written in so few characters needs a meter. */
const SHORT_TEXT = 128;
const COMPARED = ["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "enum", "const"];
const COUNT = /^(?:min|max)(?:Length|Items|Properties|Contains)$/;
const LISTS = /^(?:required|type|\w+Of|prefixItems|properties|patternProperties|dependen\w+)$/;

/** The steps of evaluating a subschema that depend on its own size. */
function stepsOf(written: Readonly<JsonObject>): number {
  let steps: number = STEPS.evaluation;
  for (const [keyword, value] of Object.entries(written)) {
    if (keyword === "enum" || keyword === "const")
      for (const member of keyword === "enum" ? (value as Json[]) : [value])
        steps += isContainer(member)
          ? 4 * countNodes(member)
          : 0.2 + (typeof member === "string" ? member.length / 512 : 0);
    else if (LISTS.test(keyword) && isContainer(value))
      for (const [name, member] of Object.entries(value))
        steps += 2 * (Array.isArray(member) ? 1 + member.length : 1) + name.length / 32;
  }
  return steps;
}

/** Counts code points only if the number of UTF-16 units leaves the answer open. */
function lengthCheck(min: number, max: number): StringCheck {
  const bounds = max === Infinity ? `at least ${min}` : min === 0 ? `at most ${max}` : `${min} to ${max}`;
  return {
    demand: `must have ${min === max ? min : bounds} characters`,
    test(text) {
      if (text.length <= max && text.length >= 2 * min) return true;
      spend(text.length / 2);
      const { length } = text.replace(/[\u{10000}-\u{10ffff}]/gu, "_");
      return length >= min && length <= max;
    },
  };
}

const CHARGE = Symbol("charge");
/**
 * The validator reads `not` once in every evaluation, before any other work. All subschemas share this getter, because
 * one closure for each would turn them into slow dictionaries.
 */
const CHARGING = {
  get(this: { readonly [CHARGE]: { readonly steps: number; readonly not: Json | undefined } }) {
    spend(this[CHARGE].steps);
    return this[CHARGE].not;
  },
};

/** Calls `get` whenever the validator reads the keyword. */
function onRead(schema: object, keyword: string, get: () => unknown): JsonObject {
  return Object.defineProperty(schema, keyword, { get, enumerable: false }) as JsonObject;
}

/** A schema for values whose numbers are all doubles, or else for all values, by stand-ins. */
export class BoundedSchema {
  readonly graph: SchemaGraph;
  readonly #patterns: Map<string, Pattern>;
  readonly #standIns: StandIns | undefined;
  #hasUniqueItems = false;
  /** In the value that is being checked. */
  #longestWithDuplicates = 0;

  /** Takes over `root`, and adds to `patterns`. Throws an Error that names the mistake. */
  constructor(root: Json, options: SchemaOptions) {
    this.#patterns = options.patterns;
    this.graph = schemaGraph(root, {
      regExp: (source: string | StringCheck) =>
        typeof source === "string" ? (this.#patterns.get(source) as Pattern) : source,
      formats: ADDED_FORMATS,
      maxErrors: 256,
    });
    this.#standIns = options.isExact ? this.#replaceNumbers() : undefined;
    for (const [schema, subschema] of this.graph.subschemas) {
      this.#compilePatterns(subschema, options.used);
      this.#extend(schema as JsonObject, subschema.written);
    }
  }

  /** Takes over the value. Returns a function that says why it is invalid, if it is. */
  check(document: Document): (() => string) | undefined {
    const { validator } = this.graph;
    const value = this.#prepare(document);
    return validator.is(value) ? undefined : () => reasonOf(validator.validate(value).errors, this.graph);
  }

  #prepare({ value, length }: Document): unknown {
    const doubles = this.#standIns === undefined ? value : mapNumbers(value, this.#standIns.forNumbers());
    if (this.#hasUniqueItems) this.#longestWithDuplicates = longestWithDuplicates(doubles);
    return length <= SHORT_TEXT ? doubles : metered(doubles).value;
  }

  #replaceNumbers(): StandIns {
    const schemas = [...this.graph.subschemas.keys()] as JsonObject[];
    const constants: (number | Decimal)[] = [];
    for (const schema of schemas)
      for (const keyword of COMPARED) mapNumbers(schema[keyword] ?? null, (number) => constants.push(number));
    const standIns = new StandIns(constants, schemas.map(({ multipleOf }) => multipleOf).filter(isNumber));
    const replace = standIns.forNumbers();
    for (const schema of schemas)
      for (const [keyword, value] of Object.entries(schema))
        if (COMPARED.includes(keyword)) schema[keyword] = mapNumbers(value, replace);
        else if (keyword === "multipleOf" && isNumber(value)) schema[keyword] = standIns.forDivisor(value);
        else if (COUNT.test(keyword) && value instanceof Decimal) schema[keyword] = Number(value.toString());
    return standIns;
  }

  #compilePatterns({ path, written }: Subschema, used: { states: number }): void {
    const { pattern, patternProperties } = written;
    for (const source of [...(typeof pattern === "string" ? [pattern] : []), ...Object.keys(patternProperties ?? {})])
      try {
        this.#patterns.getOrInsertComputed(source, () => compilePattern(source, used));
      } catch (cause) {
        throw new Error(`a pattern of ${path || "its root"} is refused: ${RheaError.from(cause).message}`, { cause });
      }
  }

  #extend(schema: JsonObject, written: Readonly<JsonObject>): void {
    const { type, nullable, allOf = [], uniqueItems } = written;
    const isDynamic = this.graph.hasEmbeddedIds && "$dynamicRef" in written;
    const steps = stepsOf(written) + (isDynamic ? STEPS.dynamicScope : 0);
    if (nullable === true && type !== undefined) schema["type"] = [type, "null"].flat();
    Object.defineProperty(Object.assign(schema, { [CHARGE]: { steps, not: written["not"] } }), "not", CHARGING);
    const added = uniqueItems === true ? [this.#uniqueItems(schema)] : [];
    const hooks = this.#stringChecks(schema, written);
    // That saves an evaluation. The validator tests the pattern before the format.
    if (hooks.length === 1 && !("pattern" in written)) schema["pattern"] = hooks.pop() as unknown as Json;
    for (const hook of hooks) added.push({ pattern: hook as unknown as Json });
    if (added.length > 0) schema["allOf"] = [...(allOf as Json[]), ...added];
  }

  /** The checks of a string that the validator lacks, or would not charge for. */
  #stringChecks(schema: JsonObject, written: Readonly<JsonObject>): StringCheck[] {
    const { minLength, maxLength, format, contentEncoding, contentMediaType } = written;
    const checks: StringCheck[] = [];
    if ((minLength ?? maxLength) !== undefined) {
      checks.push(lengthCheck(Number(minLength ?? 0), Number(maxLength ?? Infinity)));
      Object.assign(schema, { minLength: undefined, maxLength: undefined });
    }
    const rate = typeof format === "string" ? stepsPerCharacter(format) : 0;
    if (rate > 0) checks.push({ demand: "", test: (text) => (spend(rate * text.length), true) });
    const content = [contentMediaType, contentEncoding].filter((each) => typeof each === "string").join(" in ");
    if (content !== "")
      checks.push({ demand: `must be valid ${content}`, test: (text) => this.#hasValidContent(text, written) });
    return checks;
  }

  /** Spares the validator its pairwise comparison for every array that is known to have no duplicates. */
  #uniqueItems(schema: JsonObject): JsonObject {
    this.#hasUniqueItems = true;
    schema["uniqueItems"] = false;
    const isLonger = onRead({}, "minItems", () => (this.#longestWithDuplicates || -1) + 1);
    const isCompared = onRead(
      {},
      "uniqueItems",
      () => (spend(STEPS.shortUniqueItems), this.#longestWithDuplicates > 0),
    );
    return { [OWN_REASON]: "must not have duplicate items", anyOf: [isLonger, isCompared] };
  }

  /** Checks base64 and JSON. Other encodings and media types are notes. */
  #hasValidContent(text: string, { contentEncoding, contentMediaType, contentSchema }: Readonly<JsonObject>): boolean {
    spend(20 + text.length / 4);
    const isEncoded = contentEncoding === "base64" || contentEncoding === "base64url";
    const bytes = isEncoded ? decodeBase64(text, contentEncoding) : Buffer.from(text);
    if (bytes === undefined) return false;
    const isJson = typeof contentMediaType === "string" && /^application\/(?:[\w.-]+\+)?json\b/.test(contentMediaType);
    if (!isJson || (contentEncoding !== undefined && !isEncoded)) return true;
    const outer = this.#longestWithDuplicates;
    try {
      const document = readJson(Buffer.from(bytes).toString());
      if (!isUtf8(bytes) || contentSchema === undefined) return isUtf8(bytes);
      return this.graph.validator.validateAt(this.#prepare(document), contentSchema as Schema).valid;
    } catch (error) {
      if (!(error instanceof ReadError)) throw error;
      spend(STEPS.readError);
      return false;
    } finally {
      this.#longestWithDuplicates = outer;
    }
  }
}

interface SchemaOptions {
  /** Whether numbers are replaced by stand-ins. */
  readonly isExact: boolean;
  /** Those of all rules of the policy, by their source, and their size. */
  readonly patterns: Map<string, Pattern>;
  readonly used: { states: number };
}
