import { CODE, ERRORS, EtcdError } from "../status.js";

/**
 * An object is parsed in one step, during which other keyspaces wait. `depth` is also the only bound on the recursion
 * in from-json.ts.
 */
const MAX = { members: 1 << 16, depth: 512 } as const;
const [QUOTE, BACKSLASH, COMMA, OPEN_OBJECT, CLOSE_OBJECT, OPEN_ARRAY, CLOSE_ARRAY] = Buffer.from('"\\,{}[]');
const WHITESPACE = new Set(Buffer.from(" \t\r\n"));

/**
 * Splits a request body into its top-level JSON objects as it arrives, and bounds their size. `JSON.parse` checks the
 * syntax later.
 */
export class JsonSplitter {
  readonly #maxBytes: number;
  /** The incomplete object is the first `#length` bytes. */
  #buffer = Buffer.alloc(0);
  #length = 0;
  #depth = 0;
  #members = 0;
  #state: "structure" | "string" | "escape" = "structure";

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** The memory of the incomplete object; 0 between objects. */
  get bufferedBytes(): number {
    return this.#buffer.length;
  }

  /** Consumes `chunk` up to the end of the next object, and returns its text if it is complete. Throws an EtcdError. */
  read(chunk: Uint8Array): { readonly text: string | undefined; readonly consumed: number } {
    const start = this.#depth > 0 ? 0 : chunk.findIndex((byte) => !WHITESPACE.has(byte));
    if (start === -1 || chunk.length === 0) return { text: undefined, consumed: chunk.length };
    if (this.#depth === 0 && chunk[start] !== OPEN_OBJECT)
      throw new EtcdError(CODE.invalidArgument, "rhea: a request must be a JSON object");
    let end = start;
    do this.#scan(chunk[end++]);
    while (this.#depth > 0 && end < chunk.length);
    this.#append(chunk.subarray(start, end));
    if (this.#depth > 0) return { text: undefined, consumed: end };
    const text = this.#buffer.toString("utf8", 0, this.#length);
    this.#buffer = Buffer.alloc(0);
    this.#length = this.#members = 0;
    return { text, consumed: end };
  }

  #scan(byte: number | undefined): void {
    if (this.#state === "string") {
      if (byte === QUOTE) this.#state = "structure";
      else if (byte === BACKSLASH) this.#state = "escape";
    } else if (this.#state === "escape" || byte === QUOTE) this.#state = "string";
    else if (byte === CLOSE_OBJECT || byte === CLOSE_ARRAY) this.#depth--;
    else if (byte === OPEN_OBJECT || byte === OPEN_ARRAY || byte === COMMA) {
      if (byte !== COMMA) this.#depth++;
      if (++this.#members > MAX.members || this.#depth > MAX.depth) throw ERRORS.requestTooLarge;
    }
  }

  #append(bytes: Uint8Array): void {
    const length = this.#length + bytes.length;
    if (length > this.#maxBytes) throw ERRORS.requestTooLarge;
    if (length > this.#buffer.length) this.#buffer = Buffer.concat([this.#buffer], length + this.#length);
    this.#buffer.set(bytes, this.#length);
    this.#length = length;
  }
}
