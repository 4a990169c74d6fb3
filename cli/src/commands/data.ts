/** Commands on keys: put, append, get, ttl, renew, execute, del, scan, seq. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { buffer } from "node:stream/consumers";
import { RheaError, decodeText, keyText, prefixEnd } from "@rhea/common";
import type { Entry } from "@rhea/client";
import { jsonBytes, renderRecord, write, writeLines } from "../output.js";
import { decodeBase64 } from "../base64.js";
import { optionalNumber, printText, type CommandContext } from "./context.js";
import { scanEntries } from "./scan-entries.js";
import { durationMs } from "./duration.js";

/** Options of commands that show or take bytes. */
export interface BytesOptions {
  readonly base64?: boolean;
}

interface WriteOptions extends BytesOptions {
  readonly file?: string;
  readonly ttl?: string;
}

interface VersionOptions {
  readonly ifVersion?: string;
}

const conditionOf = ({ ifVersion }: VersionOptions): { version?: string } =>
  ifVersion === undefined ? {} : { version: ifVersion };

function ttlMsOf({ ttl }: WriteOptions): number | undefined {
  return ttl === undefined ? undefined : durationMs(ttl, "--ttl");
}

async function valueOf(
  context: CommandContext,
  name: string,
  value: string | undefined,
  options: WriteOptions,
): Promise<Buffer> {
  if (options.file !== undefined) {
    if (value !== undefined) throw new RheaError("INVALID_ARGUMENT", `${name}: specify a value or --file, not both`);
    const bytes = await readValueFile(context, name, options.file);
    if (options.base64 !== true) return bytes;
    // base64(1) wraps its output.
    return decodeBase64(decodeText(bytes, options.file).replace(/\s/g, ""), `${name}: --file ${options.file}`);
  }
  if (value === undefined)
    throw new RheaError("INVALID_ARGUMENT", `${name}: no value given: rheactl ${name} KEY VALUE, or --file PATH`);
  return options.base64 === true ? decodeBase64(value, `${name}: the value`) : Buffer.from(value);
}

async function readValueFile({ cli }: CommandContext, name: string, file: string): Promise<Buffer> {
  if (file === "-") return buffer(cli.stdin);
  try {
    return readFileSync(file);
  } catch (cause) {
    const { message } = RheaError.from(cause);
    throw new RheaError("INVALID_ARGUMENT", `${name}: --file ${file} cannot be read: ${message}`, { cause });
  }
}

/** `put KEY VALUE`. Prints nothing in table form. */
export async function put(
  context: CommandContext,
  key: string,
  value: string | undefined,
  options: WriteOptions & VersionOptions & { readonly ifAbsent?: boolean; readonly keepTtl?: boolean },
): Promise<void> {
  if (options.ifAbsent === true && options.ifVersion !== undefined)
    throw new RheaError("INVALID_ARGUMENT", "put: --if-absent and --if-version are mutually exclusive");
  if (options.keepTtl === true && (options.ttl !== undefined || options.ifAbsent === true))
    throw new RheaError("INVALID_ARGUMENT", "put: --keep-ttl cannot be combined with --ttl or --if-absent");
  const ttlMs = ttlMsOf(options);
  const bytes = await valueOf(context, "put", value, options);
  const client = await context.client();
  if (options.ifAbsent === true) {
    const previous = await client.putIfAbsent(key, bytes, { ttlMs });
    if (previous !== undefined) {
      throw new RheaError("ALREADY_EXISTS", `key ${JSON.stringify(key)}: it has a value of ${previous.length} bytes`);
    }
  } else {
    await client.put(key, bytes, { ttlMs, keepTtl: options.keepTtl, ...conditionOf(options) });
  }
  await printText(context, { key, bytes: bytes.length }, "");
}

/** `append KEY VALUE`: the client's `merge`. Prints nothing in table form. */
export async function append(
  context: CommandContext,
  key: string,
  value: string | undefined,
  options: WriteOptions,
): Promise<void> {
  const ttlMs = ttlMsOf(options);
  const bytes = await valueOf(context, "append", value, options);
  await (await context.client()).merge(key, bytes, { ttlMs });
  await printText(context, { key, bytes: bytes.length }, "");
}

/** `ttl KEY`. Prints the time left as `--ttl` takes it, or `never`; as JSON ms or null. */
export async function ttl(context: CommandContext, key: string): Promise<void> {
  const ttlMs = await (await context.client()).ttl(key);
  if (ttlMs === undefined) throw new RheaError("NOT_FOUND", `key ${JSON.stringify(key)} does not exist`);
  if (ttlMs === Infinity) await printText(context, { key, ttlMs: null }, "never\n");
  else await printText(context, { key, ttlMs }, `${ttlMs}ms\n`);
}

/** `renew KEY`. Prints nothing in table form. With `--keep-alive` it ends only by a signal, or with KEY_LOST. */
export async function renew(
  context: CommandContext,
  key: string,
  flags: VersionOptions & { readonly ttl: string; readonly keepAlive?: boolean },
): Promise<void> {
  const options = { ttlMs: durationMs(flags.ttl, "--ttl"), ...conditionOf(flags) };
  const client = await context.client();
  const alive = flags.keepAlive === true ? await client.keepAlive(key, options) : undefined;
  if (alive === undefined) await client.renew(key, options);
  await printText(context, { key, ttlMs: options.ttlMs }, "");
  if (alive?.isAlive === true) await once(alive.signal, "abort");
  alive?.signal.throwIfAborted();
}

/** `execute NAME@VERSION KEY...`. Prints what the procedure returns, if anything, with a newline. */
export async function execute(
  context: CommandContext,
  procedure: string,
  keys: string[],
  { args }: { readonly args?: string },
): Promise<void> {
  const [, name, digits] = /^(.+)@(\d+)$/.exec(procedure) ?? [];
  if (name === undefined)
    throw new RheaError(
      "INVALID_ARGUMENT",
      `execute: ${JSON.stringify(procedure)} given, expected NAME@VERSION, such as move@1`,
    );
  const version = Number(digits);
  const result = await (await context.client()).execute({ name, version, keys, args });
  await printText(context, { name, version, result: result ?? null }, result === undefined ? "" : `${result}\n`);
}

/** `get KEY`. Prints the value as it is, with a newline. */
export async function get(
  context: CommandContext,
  key: string,
  options: BytesOptions & {
    readonly stale?: boolean;
    readonly withVersion?: boolean;
    readonly at?: string;
    readonly version?: string;
  },
): Promise<void> {
  if (options.version !== undefined)
    return printValue(
      context,
      key,
      await (await import("../history/versions.js")).valueAt(context, key, options.version),
      options,
    );
  if (options.at !== undefined) return getAt(context, key, options.at, options);
  const client = await context.client();
  const mode = { readOnlySafe: options.stale !== true };
  const entry = options.withVersion === true ? await client.getEntry(key, mode) : undefined;
  const value = options.withVersion === true ? entry?.value : await client.get(key, mode);
  if (value === undefined) throw new RheaError("NOT_FOUND", `key ${JSON.stringify(key)} does not exist`);
  await printValue(context, key, value, options, entry?.version);
}

async function getAt(context: CommandContext, key: string, text: string, options: BytesOptions): Promise<void> {
  const at = (await import("../history/arguments.js")).pastTime(text, "--at");
  const value = await (await context.client()).getAt(key, at);
  if (value === undefined)
    throw new RheaError("NOT_FOUND", `key ${JSON.stringify(key)} did not exist at ${at.toISOString()}`);
  await printValue(context, key, value, options);
}

export async function printValue(
  context: CommandContext,
  key: string,
  value: Buffer,
  options: BytesOptions,
  version?: string,
): Promise<void> {
  const isBase64 = options.base64 === true;
  const text = isBase64 ? `${value.toString("base64")}\n` : Buffer.concat([value, Buffer.from("\n")]);
  const record = { key, ...jsonBytes("value", value, isBase64) };
  if (version === undefined) await printText(context, record, text);
  else
    await printText(context, { ...record, version }, Buffer.concat([Buffer.from(`${version}\n`), Buffer.from(text)]));
}

export interface RangeOptions {
  readonly prefix?: string;
  readonly start?: string;
  readonly end?: string;
}

/** Turns options into [start, end). Throws INVALID_ARGUMENT where prefix and bounds are mixed. */
export function rangeOf(options: RangeOptions): {
  start: Buffer | string | undefined;
  end: Buffer | string | undefined;
} {
  const { prefix, start, end } = options;
  if (prefix === undefined) return { start, end };
  if (start !== undefined || end !== undefined) {
    throw new RheaError("INVALID_ARGUMENT", "--prefix and --start/--end are mutually exclusive");
  }
  const bytes = Buffer.from(prefix);
  const after = prefixEnd(bytes.toString("latin1"));
  return { start: bytes, end: after === undefined ? undefined : Buffer.from(after, "latin1") };
}

/** `del KEY...`, or all keys of a range. */
export async function del(
  context: CommandContext,
  keys: readonly string[],
  options: RangeOptions & VersionOptions & { readonly all?: boolean },
): Promise<void> {
  const { start, end } = rangeOf(options);
  const isRange = start !== undefined || end !== undefined || options.all === true;
  if (isRange === keys.length > 0) {
    throw new RheaError("INVALID_ARGUMENT", "del: specify either keys or a range (--prefix, or --start and --end)");
  }
  if (options.ifVersion !== undefined && keys.length !== 1)
    throw new RheaError("INVALID_ARGUMENT", "del: --if-version needs exactly one key; for several, use txn");
  // An empty bound usually comes from an unset shell variable, and would make the range unbounded.
  if (start?.length === 0 || options.end === "")
    throw new RheaError(
      "INVALID_ARGUMENT",
      "del: --prefix, --start and --end must not be empty; --all deletes all keys",
    );
  if (isRange && options.prefix === undefined && (start === undefined || end === undefined) && options.all !== true)
    throw new RheaError("INVALID_ARGUMENT", "del: give both --start and --end, or add --all to leave the range open");
  const client = await context.client();
  if (isRange) await client.deleteRange({ ...(start && { start }), ...(end && { end }), all: true });
  else if (keys.length === 1) await client.delete(keys[0] ?? "", conditionOf(options));
  else await client.deleteAll(keys);
  await printText(context, isRange ? { range: options } : { keys }, "");
}

export interface ScanCommandOptions extends RangeOptions, BytesOptions {
  readonly limit?: string;
  readonly reverse?: boolean;
  readonly consistent?: boolean;
  readonly keysOnly?: boolean;
}

/** `scan`: one entry per line, `key TAB value`; as JSON one object per line, as `import` reads them. */
export async function scan(context: CommandContext, options: ScanCommandOptions): Promise<void> {
  const { start, end } = rangeOf(options);
  const limit = optionalNumber(options.limit, "--limit");
  const client = await context.client();
  const entries = scanEntries(client, {
    start,
    end,
    limit,
    reverse: options.reverse === true,
    returnValue: options.keysOnly !== true,
    consistent: options.consistent,
  });
  await printEntries(context, entries, options);
}

type PrintedEntry = Pick<Entry, "key" | "value"> & { readonly ttlMs?: number | undefined };

export async function printEntries(
  context: CommandContext,
  entries: AsyncIterable<PrintedEntry>,
  options: ScanCommandOptions,
): Promise<void> {
  const isBase64 = options.base64 === true;
  const isKeysOnly = options.keysOnly === true;
  const show = (bytes: Buffer): string => (isBase64 ? bytes.toString("base64") : keyText(bytes));
  const render = ({ key, value, ttlMs }: PrintedEntry): string => {
    if (context.output === "table") return isKeysOnly ? show(key) : `${show(key)}\t${show(value)}`;
    const shown = jsonBytes("key", key, isBase64);
    return renderRecord(
      context.output,
      isKeysOnly ? shown : { ...shown, ...jsonBytes("value", value, isBase64), ttlMs },
    );
  };
  await writeLines(entries, render, (text) => write(context.cli.stdout, text));
}

/** `seq KEY`: allocates sequence numbers, or shows or resets the sequence. */
export async function seq(
  context: CommandContext,
  key: string,
  options: { readonly step?: string; readonly latest?: boolean; readonly reset?: boolean },
): Promise<void> {
  const step = optionalNumber(options.step, "--step") ?? 1;
  const client = await context.client();
  if (options.reset === true) {
    await client.resetSequence(key);
    await printText(context, { key, reset: true }, "");
  } else if (options.latest === true) {
    const next = await client.getLatestSequence(key);
    await printText(context, { key, next }, `${next}\n`);
  } else {
    const { start, end } = await client.getSequence(key, step);
    await printText(context, { key, start, end }, step === 1 ? `${start}\n` : `${start} ${end}\n`);
  }
}
