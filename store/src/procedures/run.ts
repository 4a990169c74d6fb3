/**
 * Runs one stored procedure call: maps code, rows and arguments to writes and a result. Error messages are cached in
 * client sessions, so their wording is replicated state.
 */
import { isUtf8 } from "node:buffer";
import { asBuffer, fromLatin1 } from "@rhea/common";
import { LIMITS, PROCEDURE_LIMITS } from "@rhea/proto";
import { CHAR, isObject } from "./meter.js";
import { Realm } from "./realm.js";

/** A key (Latin-1) and its value; undefined: absent. */
export interface Row {
  readonly key: string;
  readonly value: Buffer | undefined;
  /** The TTL of a written row. Infinity: it does not expire. Default: the procedure has named none. */
  readonly ttlMs?: number | undefined;
}

export type Outcome = { readonly steps: number } & (
  | { readonly kind: "done"; readonly writes: readonly Row[]; readonly result: Buffer | undefined }
  | { readonly kind: "failed"; readonly why: string }
);

/** A key of the running call. */
interface Slot {
  row: Row;
  isWritten: boolean;
}

const MESSAGE_CHARS = 1_024;

/** Procedures see their keys as handles, and values as strings, so they get no host object that they could modify. */
class Runner {
  readonly #realm = new Realm();
  readonly #slots = new Map<unknown, Slot>();
  readonly #handlePrototype: object;
  #keepsTtls = true;

  constructor() {
    const get = this.#get.bind(this);
    const put = this.#put.bind(this);
    const write = this.#write.bind(this);
    this.#handlePrototype = this.#realm.prototypeWith({
      get(options) {
        return get(this, options);
      },
      put(text, options) {
        put(this, text, options);
      },
      delete() {
        write(this, undefined, Infinity);
      },
    });
  }

  run(code: string, rows: readonly Row[], args: Uint8Array | undefined, keepsTtls: boolean): Outcome {
    this.#keepsTtls = keepsTtls;
    const realm = this.#realm;
    const { meter } = realm;
    const module = realm.load(code);
    meter.reset();
    try {
      const run = module();
      const returned = args && run(realm.listOf(this.#handlesOf(rows)), asBuffer(args).toString());
      // Throws again if the procedure has caught its step-limit error.
      meter.spend(0);
      return { kind: "done", result: this.#resultOf(returned), writes: this.#writes(), steps: meter.steps };
    } catch (thrown) {
      return { kind: "failed", why: meter.overrun ?? messageOf(realm.normalizeError(thrown)), steps: meter.steps };
    } finally {
      this.#slots.clear();
    }
  }

  /** A key that is named twice has one handle, so a write shows through both. */
  #handlesOf(rows: readonly Row[]): object[] {
    const byKey = new Map<string, object>();
    return rows.map((row) => {
      const known = byKey.get(row.key);
      if (known !== undefined) return known;
      const handle = Object.create(this.#handlePrototype) as { key: string };
      handle.key = fromLatin1(row.key).toString();
      byKey.set(row.key, handle);
      this.#slots.set(handle, { row, isWritten: false });
      return handle;
    });
  }

  #get(handle: unknown, options: unknown): string | undefined {
    const { value } = this.#slotOf(handle).row;
    const { encoding } = this.#optionsOf(options, ["encoding"]);
    if (value === undefined) return undefined;
    this.#realm.meter.spend(value.length * CHAR);
    if (encoding === "utf8" && !isUtf8(value)) this.#refuse('get: the value is not UTF-8: use { encoding: "latin1" }');
    return value.toString(encoding);
  }

  #put(handle: unknown, text: unknown, options: unknown): void {
    const { encoding, ttlMs } = this.#optionsOf(options, ["encoding", "ttlMs"]);
    if (typeof text !== "string") this.#refuse(`put: ${typeof text} given, expected a string`);
    this.#realm.meter.chargeScan(text);
    const value = Buffer.from(text, encoding);
    if (value.toString(encoding) !== text) this.#refuse(`put: the string has characters that ${encoding} cannot hold`);
    this.#write(handle, value, ttlMs);
  }

  #write(handle: unknown, value: Buffer | undefined, ttlMs: number | undefined): void {
    const slot = this.#slotOf(handle);
    slot.row = { key: slot.row.key, value, ttlMs: ttlMs ?? (this.#keepsTtls ? slot.row.ttlMs : undefined) };
    slot.isWritten = true;
  }

  #slotOf(handle: unknown): Slot {
    return this.#slots.get(handle) ?? this.#refuse("get, put and delete must be called on a key of the call");
  }

  #optionsOf(options: unknown, known: readonly string[]): { encoding: "utf8" | "latin1"; ttlMs: number | undefined } {
    if (options === undefined) return { encoding: "utf8", ttlMs: undefined };
    if (!isObject(options) || Object.keys(options).some((name) => !known.includes(name)))
      this.#refuse(`the options must be an object with nothing but ${known.join(" and ")}`);
    const { encoding = "utf8", ttlMs } = options as Record<string, unknown>;
    if (encoding !== "utf8" && encoding !== "latin1") this.#refuse('encoding must be "utf8" or "latin1"');
    if (ttlMs === undefined || (ttlMs === Infinity && this.#keepsTtls)) return { encoding, ttlMs };
    if (typeof ttlMs !== "number" || !Number.isInteger(ttlMs) || ttlMs < 1 || ttlMs > LIMITS.ttlMs)
      this.#refuse(`ttlMs must be a whole number in 1..${LIMITS.ttlMs}`);
    return { encoding, ttlMs };
  }

  #resultOf(returned: unknown): Buffer | undefined {
    if (returned === undefined) return undefined;
    if (typeof returned !== "string") this.#refuse(`it returned ${typeof returned}, expected a string or nothing`);
    if (!returned.isWellFormed()) this.#refuse("it returned half of a surrogate pair");
    this.#requireAtMost("its result has", Buffer.byteLength(returned), PROCEDURE_LIMITS.resultBytes);
    return Buffer.from(returned);
  }

  #writes(): Row[] {
    const writes = [...this.#slots.values()].filter(({ isWritten }) => isWritten).map(({ row }) => row);
    const bytes = writes.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
    this.#requireAtMost("it writes", bytes, PROCEDURE_LIMITS.valueBytes);
    return writes;
  }

  #requireAtMost(what: string, bytes: number, max: number): void {
    if (bytes > max) this.#refuse(`${what} ${bytes} bytes; at most ${max} are allowed`);
  }

  #refuse(message: string): never {
    throw this.#realm.error(message);
  }
}

/** Describes a thrown value without running any of the procedure's code. */
function messageOf(thrown: unknown): string {
  const message: unknown = isObject(thrown) ? Object.getOwnPropertyDescriptor(thrown, "message")?.value : thrown;
  return typeof message === "string" ? message.slice(0, MESSAGE_CHARS).toWellFormed() : "it threw without a message";
}

/** One for the process, as it keeps nothing between calls; made at its first use. */
let runner: Runner | undefined;

/**
 * Runs compiled code on rows; without `args`, only the top level of its module. Errors in the running code are returned
 * as an outcome. Code that does not parse throws, which `compile.ts` uses to reject it before it can enter a log.
 */
export function runProcedure(
  code: string,
  rows: readonly Row[],
  args: Uint8Array | undefined,
  keepsTtls = true,
): Outcome {
  return (runner ??= new Runner()).run(code, rows, args, keepsTtls);
}
