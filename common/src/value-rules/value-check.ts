/** Reads a value as its rule's schema asks, and checks it within the budget. */
import { isRangeError } from "../thrown.js";
import { spend, withBudget } from "./budget.js";
import { ReadError, isObject, type Document } from "./json.js";
import type { Pattern } from "./patterns.js";
import { PlainText } from "./plain-text.js";
import { readJson } from "./read-json.js";
import { readYaml } from "./read-yaml.js";
import { BoundedSchema } from "./schema.js";
import { TooManyDivisors } from "./stand-ins.js";
import { YAML_KEYWORD } from "./stored-schema.js";

/** Collecting errors takes several times as long for each step as deciding does. */
const STEPS = { check: 2_500_000, reason: 1_000_000 } as const;
const TOO_COSTLY = "it is too large or too deeply nested to be checked against this schema";

const asString = (value: string): Document => ({ value, hasDecimals: false, length: value.length });

/** What the rules of one policy share. */
export interface Shared {
  readonly patterns: Map<string, Pattern>;
  readonly used: { states: number };
}

export class ValueCheck {
  /** Roughly the memory that it takes. The schema for exact numbers doubles it. */
  readonly bytes: number;
  readonly #reading: "JSON" | "YAML" | "text";
  readonly #schema: BoundedSchema;
  readonly #plainText: PlainText;
  /** For values with numbers that no double holds. Most rules never meet one, so it is built on demand. */
  #exact: BoundedSchema | undefined;
  readonly #buildExact: () => BoundedSchema;

  /** Throws an Error that names the mistake in the schema. */
  constructor(json: string, shared: Shared) {
    const { value: root, hasDecimals } = readJson(json);
    const { type, [YAML_KEYWORD]: isYaml } = isObject(root) ? root : { type: undefined, [YAML_KEYWORD]: false };
    this.#reading = isYaml === true ? "YAML" : type === "string" ? "text" : "JSON";
    const build = (schema: Document["value"], isExact: boolean): BoundedSchema => {
      if (isObject(schema) && isYaml === true) Reflect.deleteProperty(schema, YAML_KEYWORD);
      return new BoundedSchema(schema, { ...shared, isExact });
    };
    // The numbers of JSON within a string are not known in advance.
    const isExact = hasDecimals || json.includes('"contentSchema":');
    this.#schema = build(root, isExact);
    this.#exact = isExact ? this.#schema : undefined;
    this.#buildExact = () => withBudget(Infinity, { steps: 0 }, () => build(readJson(json).value, true));
    this.#plainText = new PlainText(this.#schema.graph);
    this.bytes = 4 * json.length + this.#schema.graph.bytes;
  }

  /** Why the text is refused, if it is. Adds the work to `cost`. */
  reasonAgainst(text: string, cost: { steps: number }): string | undefined {
    let fallback = TOO_COSTLY;
    try {
      const explain = withBudget(STEPS.check, cost, () => this.#check(text));
      fallback = "it does not match the schema, and is too large to say where";
      return explain && withBudget(STEPS.reason, cost, explain);
    } catch (error) {
      if (error instanceof ReadError || error instanceof TooManyDivisors) return `it ${error.message}`;
      if (isRangeError(error)) return fallback;
      throw error;
    }
  }

  #check(text: string): (() => string) | undefined {
    spend(20);
    if (this.#reading === "text") return this.#checkText(text);
    if (this.#reading === "YAML") return this.#checkDocument(readYaml(text));
    let document: Document;
    try {
      document = readJson(text);
    } catch (error) {
      if (!(error instanceof ReadError) || !this.#plainText.mayBeMeant(text)) throw error;
      const explain = this.#checkText(text);
      if (explain === undefined && !this.#plainText.isAskedFor(text)) throw error;
      return explain;
    }
    const explain = this.#checkDocument(document);
    if (explain === undefined || typeof document.value === "string" || !this.#plainText.mayBeMeant(text))
      return explain;
    return () => {
      const reason = explain();
      const isText = this.#schema.check(asString(text)) === undefined;
      return isText
        ? `${reason}; it was read as JSON, so put it in double quotes or give the schema type: string`
        : reason;
    };
  }

  #checkDocument(document: Document): (() => string) | undefined {
    return (document.hasDecimals ? (this.#exact ??= this.#buildExact()) : this.#schema).check(document);
  }

  #checkText(text: string): (() => string) | undefined {
    const explain = this.#schema.check(asString(text));
    if (explain === undefined) return undefined;
    return () => {
      const [reason, trimmed] = [explain(), text.trim()];
      if (trimmed === text || this.#schema.check(asString(trimmed)) !== undefined) return reason;
      if (text.startsWith("\ufeff")) return `it begins with a byte order mark (BOM), and ${reason}`;
      return `it ${/[\r\n]$/.test(text) ? "ends with a newline" : "begins or ends with white space"}, and ${reason}`;
    };
  }
}
