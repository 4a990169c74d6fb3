/**
 * `import`: JSON lines `{"key": ..., "value": ...}` from a file or standard input, many writes at a time. A line `{"sequence": ..., "next": n}` of an
 * export moves a sequence on to `n`, never back. A value with `"ttlMs": n` expires `n` ms after it is imported.
 */
import { createReadStream, statSync } from "node:fs";
import type { Readable } from "node:stream";
import { RheaError, fromLatin1, toLatin1 } from "@rhea/common";
import type { RheaClient } from "@rhea/client";
import { startProgress, type Progress } from "../notes.js";
import { fromText, optionalNumber, printText, type CommandContext } from "./context.js";
import type { BytesOptions } from "./data.js";

/** Lines with errors that are shown one by one. */
const MAX_SHOWN_ERRORS = 20;
/** Length of the lines under way, and one more: stores take large writes one by one, and each deadline runs from the start. */
const OPEN_LENGTH = 1 << 20;

export interface ImportOptions extends BytesOptions {
  /** Writes under way at a time; default 256. */
  readonly concurrency?: string;
  /** Leaves keys alone that have a value. */
  readonly ifAbsent?: boolean;
}

type ImportRecord =
  | { readonly key: Buffer; readonly value: Buffer; readonly ttlMs: number | undefined }
  | { readonly sequence: Buffer; readonly next: number };

function parseLine(line: string, isBase64: boolean): ImportRecord {
  let parsed: unknown;
  try {
    parsed = JSON.parse(line);
  } catch (cause) {
    throw new RheaError("INVALID_ARGUMENT", "it is not JSON", { cause });
  }
  const fields = (typeof parsed === "object" && parsed !== null ? parsed : {}) as Readonly<Record<string, unknown>>;
  const { next, ttlMs } = fields;
  if (typeof next === "number" && Number.isSafeInteger(next) && next >= 0) {
    return { sequence: bytesOf(fields, "sequence", isBase64), next };
  }
  if (ttlMs !== undefined && typeof ttlMs !== "number")
    throw new RheaError("INVALID_ARGUMENT", `"ttlMs" is not a number`);
  return { key: bytesOf(fields, "key", isBase64), value: bytesOf(fields, "value", isBase64), ttlMs };
}

function bytesOf(fields: Readonly<Record<string, unknown>>, name: string, isBase64: boolean): Buffer {
  const { [name]: text, [`${name}Base64`]: base64 } = fields;
  if (typeof text === "string" && !text.isWellFormed())
    throw new RheaError("INVALID_ARGUMENT", `"${name}" has half of a surrogate pair: use "${name}Base64"`);
  if (typeof text === "string") return fromText(text, isBase64);
  if (text === undefined && typeof base64 === "string") return fromText(base64, true);
  throw new RheaError("INVALID_ARGUMENT", `"${name}" is not a string`);
}

/** Gives each line's bytes as Latin-1. JSON leaves U+2028 and U+2029 in its strings as they are; to Node's readline they end a line, from version 24 on. */
async function* linesOf(input: Readable): AsyncGenerator<string> {
  let rest = "";
  for await (const chunk of input as AsyncIterable<string | Uint8Array>) {
    const [first = "", ...more] = toLatin1(typeof chunk === "string" ? Buffer.from(chunk) : chunk).split("\n");
    rest += first;
    for (const next of more) {
      yield rest;
      rest = next;
    }
  }
  yield rest;
}

/** Drops a byte order mark. */
const UTF8 = new TextDecoder("utf-8", { fatal: true });

/** Bytes that are no UTF-8 would all become U+FFFD: different keys, the same text. */
function textOf(line: string): string {
  try {
    return UTF8.decode(fromLatin1(line));
  } catch (cause) {
    throw new RheaError("INVALID_ARGUMENT", "it is not UTF-8: convert the file, or use keyBase64 and valueBase64", {
      cause,
    });
  }
}

class Import {
  imported = 0;
  failed = 0;
  firstError: RheaError | undefined;
  readonly #progress: Progress;
  readonly #client: RheaClient;
  readonly #isBase64: boolean;
  readonly #isIfAbsent: boolean;
  readonly #concurrency: number;
  #open = 0;
  #openLength = 0;
  #onRoom: (() => void) | undefined;

  constructor(context: CommandContext, client: RheaClient, options: ImportOptions, concurrency: number) {
    this.#progress = startProgress(context);
    this.#client = client;
    this.#isBase64 = options.base64 === true;
    this.#isIfAbsent = options.ifAbsent === true;
    this.#concurrency = concurrency;
  }

  run(input: Readable): Promise<void> {
    return this.#writeAll(input).finally(() => this.#progress.clear());
  }

  async #writeAll(input: Readable): Promise<void> {
    let lineNumber = 0;
    for await (const line of linesOf(input)) {
      lineNumber++;
      this.#start(line, lineNumber);
      while (this.#open >= this.#concurrency || this.#openLength > OPEN_LENGTH) await this.#room();
      this.#progress.show(`${this.imported} imported, ${this.failed} failed`);
    }
    while (this.#open > 0) await this.#room();
  }

  #start(line: string, lineNumber: number): void {
    let record: ImportRecord;
    try {
      const text = textOf(line);
      if (text.trim() === "") return;
      record = parseLine(text, this.#isBase64);
    } catch (error) {
      this.#fail(lineNumber, error);
      return;
    }
    this.#open++;
    this.#openLength += line.length;
    this.#write(record).then(
      () => {
        this.imported++;
        this.#finish(line);
      },
      (error: unknown) => {
        this.#fail(lineNumber, error);
        this.#finish(line);
      },
    );
  }

  async #write(record: ImportRecord): Promise<void> {
    if ("key" in record) {
      const { key, value, ttlMs } = record;
      if (this.#isIfAbsent) await this.#client.putIfAbsent(key, value, { ttlMs });
      else await this.#client.put(key, value, { ttlMs });
      return;
    }
    const now = await this.#client.getLatestSequence(record.sequence);
    if (now < record.next) await this.#client.getSequence(record.sequence, record.next - now);
  }

  #finish(line: string): void {
    this.#openLength -= line.length;
    this.#open--;
    const onRoom = this.#onRoom;
    this.#onRoom = undefined;
    onRoom?.();
  }

  #room(): Promise<void> {
    return new Promise((resolve) => {
      this.#onRoom = resolve;
    });
  }

  #fail(lineNumber: number, thrown: unknown): void {
    const error = RheaError.from(thrown);
    this.failed++;
    this.firstError ??= error;
    if (this.failed > MAX_SHOWN_ERRORS) return;
    this.#progress.warn(`line ${lineNumber}: ${error.code}: ${error.message}`, { line: lineNumber, code: error.code });
  }
}

/** Imports. Lines with errors are named and skipped; the command then ends with the first error's code. */
export async function importLines(
  context: CommandContext,
  file: string | undefined,
  options: ImportOptions,
): Promise<void> {
  const concurrency = optionalNumber(options.concurrency, "--concurrency") ?? 256;
  const { cli } = context;
  const input = file === undefined || file === "-" ? cli.stdin : await openFile(file);
  const startMs = cli.now();
  const run = new Import(context, await context.client(), options, concurrency);
  await run.run(input);
  const seconds = Math.round((cli.now() - startMs) / 10) / 100;
  const { imported, failed, firstError } = run;
  const text = `imported ${imported} records, ${failed} failed, ${seconds} s\n`;
  await printText(context, { imported, failed, seconds }, text);
  if (firstError !== undefined) {
    throw new RheaError(
      firstError.code,
      `import: ${failed} of ${imported + failed} records failed, the first with: ${firstError.message}`,
    );
  }
}

function openFile(path: string): Promise<Readable> {
  return new Promise((resolve, reject) => {
    const refuse = (message: string, cause?: unknown) =>
      reject(new RheaError("INVALID_ARGUMENT", `import: ${path} cannot be read: ${message}`, { cause }));
    if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) {
      refuse("it is a directory");
      return;
    }
    const stream = createReadStream(path);
    stream.once("open", () => resolve(stream));
    stream.once("error", (cause) => refuse(cause.message, cause));
  });
}
