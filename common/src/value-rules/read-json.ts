/**
 * Reads JSON (RFC 8259). `JSON.parse` will not do: it rounds numbers, keeps the last of two equal names where other
 * parsers keep the first, and its errors quote the text and often lack the position.
 */
import { spend } from "./budget.js";
import { READ_LIMITS, ReadError, numberIn, setProperty, type Document, type Json, type JsonObject } from "./json.js";

const NUMBER = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?/y;
// oxlint-disable-next-line no-control-regex -- JSON forbids them in strings
const UNESCAPED = /[^"\\\0-\x1f]*/y;
const ESCAPE = /\\(?:["\\/bfnrt]|u[\da-fA-F]{4})/y;
const WORDS = [true, false, null];
const MISTAKES: Readonly<Record<string, string>> = {
  "\ufeff": "a byte order mark (BOM)",
  "/": "a comment",
  "#": "a comment",
  "'": "a single quote",
};

class Reader {
  readonly #text: string;
  #at = 0;
  #hasDecimals = false;

  constructor(text: string) {
    this.#text = text;
  }

  document(): Document {
    spend(this.#text.length >> 4);
    const value = this.#value(0);
    if (this.#peek() !== undefined) this.#expected("the end");
    return { value, hasDecimals: this.#hasDecimals, length: this.#text.length };
  }

  #value(depth: number): Json {
    spend(5);
    if (depth > READ_LIMITS.depth) this.#fail(`nesting deeper than ${READ_LIMITS.depth} levels`);
    const next = this.#peek();
    const start = this.#at;
    if (next === '"') return this.#string();
    if (next === "{") return this.#object(depth);
    if (next === "[") return this.#array(depth);
    if (this.#skip(NUMBER)) {
      const number = numberIn(this.#text.slice(start, this.#at)) ?? this.#fail("a number with too many digits", start);
      this.#hasDecimals ||= typeof number !== "number";
      return number;
    }
    const word = WORDS.find((each) => this.#text.startsWith(String(each), start));
    if (word === undefined) this.#expected("a value");
    this.#at += String(word).length;
    return word;
  }

  #array(depth: number): Json[] {
    const items: Json[] = [];
    for (let hasMore = this.#open("]"); hasMore; hasMore = this.#continue("]")) items.push(this.#value(depth + 1));
    return items;
  }

  #object(depth: number): JsonObject {
    const object: JsonObject = {};
    for (let hasMore = this.#open("}"); hasMore; hasMore = this.#continue("}")) {
      if (this.#peek() !== '"') this.#expected("a property name in double quotes");
      const start = this.#at;
      const name = this.#string();
      if (Object.hasOwn(object, name)) this.#fail("a repeated property name", start);
      if (this.#peek() !== ":") this.#expected("a colon");
      this.#at++;
      setProperty(object, name, this.#value(depth + 1));
    }
    return object;
  }

  /** Skips an opening bracket. False if the closing one follows. */
  #open(closer: string): boolean {
    this.#at++;
    if (this.#peek() !== closer) return true;
    this.#at++;
    return false;
  }

  /** Skips a comma, or else the closing bracket. */
  #continue(closer: string): boolean {
    const next = this.#peek();
    if (next !== "," && next !== closer) this.#expected(`a comma or ${closer}`);
    const start = this.#at++;
    if (next === "," && this.#peek() === closer) this.#fail("a trailing comma", start);
    return next === ",";
  }

  #string(): string {
    const start = this.#at++;
    for (let hasEscapes = false; ; hasEscapes = true) {
      this.#skip(UNESCAPED);
      const next = this.#text[this.#at];
      if (next === '"') {
        const end = this.#at++;
        return hasEscapes ? (JSON.parse(this.#text.slice(start, end + 1)) as string) : this.#text.slice(start + 1, end);
      }
      if (next === undefined) this.#fail("a string without its closing quote", start);
      if (next !== "\\") this.#fail("a line break or control character in a string");
      if (!this.#skip(ESCAPE)) this.#fail("an invalid escape");
    }
  }

  /** Skips white space, and returns the character after it. */
  #peek(): string | undefined {
    const text = this.#text;
    for (; this.#at < text.length; this.#at++) {
      const code = text.charCodeAt(this.#at);
      if (code !== 0x20 && code !== 0x0a && code !== 0x09 && code !== 0x0d) return text[this.#at];
    }
    return undefined;
  }

  #skip(token: RegExp): boolean {
    token.lastIndex = this.#at;
    const isFound = token.test(this.#text);
    if (isFound) this.#at = token.lastIndex;
    return isFound;
  }

  #expected(what: string): never {
    const next = this.#text[this.#at];
    this.#fail(next === undefined ? `it ends without ${what}` : (MISTAKES[next] ?? `expected ${what}`));
  }

  #fail(cause: string, offset = this.#at): never {
    throw new ReadError("JSON", this.#text, offset, cause);
  }
}

/** Throws a {@link ReadError}. */
export const readJson = (text: string): Document => new Reader(text).document();
