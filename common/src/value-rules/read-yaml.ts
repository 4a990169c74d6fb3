/**
 * Reads one YAML 1.2 document within the budget. It converts the syntax tree itself, because the library rounds
 * numbers, and takes quadratic time for repeated keys and for aliases.
 */
import type * as Yaml from "yaml";
import { loadYaml } from "../../lazy/yaml.cjs";
import { spend } from "./budget.js";
import { READ_LIMITS, ReadError, isObject, numberIn, setProperty } from "./json.js";
import type { Document, Json, JsonObject } from "./json.js";

const STEPS = { token: 30, node: 10, escape: 50 } as const;
const OPTIONS = { schema: "core", resolveKnownTags: false, uniqueKeys: false, prettyErrors: false } as const;
/** The library's own messages can quote the text. */
const CAUSES: Partial<Record<Yaml.ErrorCode, string>> = {
  BAD_DQ_ESCAPE: "an invalid escape",
  BAD_INDENT: "wrong indentation or an unclosed bracket",
  BAD_SCALAR_START: "text that needs quotes",
  BLOCK_AS_IMPLICIT_KEY: "wrong indentation, or text with a colon that needs quotes",
  MISSING_CHAR: "a missing quote, bracket, colon or comma",
  MULTILINE_IMPLICIT_KEY: "a missing colon",
  TAB_AS_INDENT: "a tab as indentation",
  TAG_RESOLVE_FAILED: "an unknown tag",
};

class Converter {
  readonly #yaml = loadYaml();
  readonly #text: string;
  readonly #anchors = new Map<string, Yaml.ParsedNode>();
  /** An anchor's name can be used again, so an alias keeps the node that it had when it was first reached. */
  readonly #targets = new Map<Yaml.Alias, Yaml.ParsedNode | undefined>();
  readonly #anchored = new Set<Yaml.ParsedNode>();
  #hasDecimals = false;

  constructor(text: string) {
    this.#text = text;
  }

  document(): Document {
    const { Composer, Lexer, Parser } = this.#yaml;
    const parser = new Parser();
    const tokens: Yaml.CST.Token[] = [];
    for (const source of new Lexer().lex(this.#text)) {
      const escapes = source.startsWith('"') ? source.split("\\").length - 1 : 0;
      spend(STEPS.token + source.length / 2 + STEPS.escape * escapes);
      tokens.push(...parser.next(source));
      if (parser.stack.length > READ_LIMITS.depth) this.#fail(parser.offset, "too deep nesting");
      // Each further error would cost a stack trace.
      if (tokens.at(-1)?.type === "error") break;
    }
    const [first, second] = new Composer(OPTIONS).compose([...tokens, ...parser.end()], true, this.#text.length);
    const problem = first?.errors[0] ?? first?.warnings.find(({ code }) => code === "TAG_RESOLVE_FAILED");
    if (problem !== undefined) this.#fail(problem.pos[0], CAUSES[problem.code] ?? "a syntax error");
    if (second !== undefined) this.#fail(second.range[0], "a second document");
    return { value: this.#value(first?.contents ?? null, 0), hasDecimals: this.#hasDecimals, length: Infinity };
  }

  #value(node: Yaml.ParsedNode | null, depth: number): Json {
    if (node === null) return null;
    const { isAlias, isMap, isSeq } = this.#yaml;
    spend(STEPS.node);
    if (depth > READ_LIMITS.depth) this.#fail(node.range[0], "too deep nesting");
    if (isAlias(node)) {
      const target = this.#targets.getOrInsertComputed(node, () => this.#anchors.get(node.source));
      return this.#value(target ?? this.#fail(node.range[0], "an alias without an anchor"), depth + 1);
    }
    if (node.anchor !== undefined && !this.#anchored.has(node)) {
      this.#anchored.add(node);
      this.#anchors.set(node.anchor, node);
    }
    if (isMap(node)) return this.#object(node, depth);
    if (isSeq(node)) return node.items.map((item) => this.#value(item, depth + 1));
    spend(node.source.length >> 4);
    if (typeof node.value !== "number") return node.value as Json;
    if (/inf|nan/i.test(node.source)) this.#fail(node.range[0], "a number that is not finite");
    const isPrefixed = /^0[xo]/.test(node.source) && node.source.length <= READ_LIMITS.numberLength;
    const number = numberIn(isPrefixed ? BigInt(node.source).toString() : node.source);
    this.#hasDecimals ||= typeof number !== "number";
    return number ?? this.#fail(node.range[0], "a number with too many digits");
  }

  #object({ items, range }: Yaml.YAMLMap.Parsed, depth: number): JsonObject {
    const object: JsonObject = {};
    const defaults: Json[] = [];
    for (const { key, value } of items) {
      if (!this.#yaml.isScalar(key)) this.#fail(range[0], "a key that is not text");
      this.#value(key, depth + 1);
      if (Object.hasOwn(object, key.source)) this.#fail(key.range[0], "a repeated key");
      const converted = this.#value(value, depth + 1);
      if (key.source === "<<" && key.type === "PLAIN") defaults.push(converted);
      else setProperty(object, key.source, converted);
    }
    for (const merged of defaults.flat()) {
      if (!isObject(merged)) this.#fail(range[0], "a merge key (<<) whose value is no map");
      for (const [name, value] of Object.entries(merged)) {
        spend(STEPS.node);
        if (!Object.hasOwn(object, name)) setProperty(object, name, value);
      }
    }
    return object;
  }

  #fail(offset: number, cause: string): never {
    throw new ReadError("YAML", this.#text, offset, cause);
  }
}

/** Throws a {@link ReadError}. */
export const readYaml = (text: string): Document => new Converter(text).document();
