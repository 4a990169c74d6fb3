/**
 * The single-key calls (get, put, ...). They are the hot path: a plain get or put allocates one promise and no timer.
 */
import { RheaError, encodeVersion, fromLatin1, toLatin1 } from "@rhea/common";
import { CommandKind, ReadKind, isIdempotencyKey, type KvResult } from "@rhea/proto";
import { detach, encodeKey, encodeValue, type Key, type Value } from "../keys.js";
import {
  DEFAULT_MAX_OUTSTANDING,
  clearsTtl,
  ttlOf,
  type CallOptions,
  type ReadOptions,
  type TtlOptions,
  type WriteOptions,
} from "../options.js";
import { readModeOf } from "../read-mode.js";
import { Operation } from "../sending/operation.js";
import type { Version, VersionCondition } from "../version.js";
import {
  commandResult,
  readResult,
  encodeCommand,
  idempotencyOf,
  submit,
  type CommandBody,
  type CallContext,
} from "./call-context.js";
import { fitsPack } from "../sending/packs.js";
import { deleteOf, putOf, writeInTransaction } from "./transaction-command.js";

/** A key's value with its version. */
export interface VersionedEntry {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly version: Version;
  /** The ms until it expires; absent if it never does. */
  readonly ttlMs?: number;
}

/** A block of sequence numbers: [start, end). */
export interface Sequence {
  readonly start: number;
  readonly end: number;
}

type Decode<T> = (result: KvResult, operation: Operation) => T;

const decodeNothing: Decode<void> = (result) => {
  if (result.commandResult.length > 0) commandResult(result);
};
const decodePrevious: Decode<Buffer | undefined> = (result) => {
  const { value } = commandResult(result);
  return value === null ? undefined : detach(value);
};
const decodeApplied: Decode<boolean> = (result) => commandResult(result).applied;
const decodeSequence: Decode<Sequence> = (result) => {
  const { sequenceStart: start, sequenceEnd: end } = commandResult(result);
  return { start, end };
};
const decodeValue: Decode<Buffer | undefined> = (result) => {
  const { value } = readResult(result);
  return value === null ? undefined : detach(value);
};
const decodeExists: Decode<boolean> = (result) => readResult(result).exists;
const decodeTtl: Decode<number | undefined> = (result) => {
  const { exists, ttlMs } = readResult(result);
  if (!exists) return undefined;
  return ttlMs === 0 ? Infinity : ttlMs;
};
const decodeLatest: Decode<number> = (result) => readResult(result).sequence;

/** What a write is made of, as the caller gave it. */
interface WriteInput {
  readonly name: string;
  readonly kind: CommandKind;
  readonly value?: Value | undefined;
  readonly expect?: Value | undefined;
  readonly step?: number;
}

/** The client's single-key calls. */
export interface SingleKeyCalls {
  /** Returns the value, undefined if the key is absent. */
  get(key: Key, options?: ReadOptions): Promise<Buffer | undefined>;
  /** Returns the value with its version, undefined if the key is absent. */
  getEntry(key: Key, options?: ReadOptions): Promise<VersionedEntry | undefined>;
  containsKey(key: Key, options?: ReadOptions): Promise<boolean>;
  /** Returns the ms until the key expires, at least 1; Infinity if it never does, undefined if it is absent. */
  ttl(key: Key, options?: ReadOptions): Promise<number | undefined>;
  /** With `version`, rejects with CONDITION_FAILED unless the key has that version, and keeps its expiry. */
  put(key: Key, value: Value, options?: WriteOptions & TtlOptions & Partial<VersionCondition>): Promise<void>;
  /** As `put`, and returns the version that the key has by this write. */
  putEntry(
    key: Key,
    value: Value,
    options?: WriteOptions & TtlOptions & Partial<VersionCondition>,
  ): Promise<{ readonly version: Version }>;
  /**
   * Appends "," and `value` to the key's value, or writes `value` if the key is absent. Without `ttlMs` the key keeps
   * its expiry. Rejects with VALUE_TOO_LARGE, and changes nothing, if the result would be over 6 MiB.
   */
  merge(key: Key, value: Value, options?: WriteOptions): Promise<void>;
  /** Writes only if the key is absent. Returns the existing value, undefined if the write took place. */
  putIfAbsent(key: Key, value: Value, options?: WriteOptions): Promise<Buffer | undefined>;
  /** Writes and returns the previous value, undefined if there was none. Without `ttlMs` the key keeps its expiry. */
  getAndPut(key: Key, value: Value, options?: WriteOptions): Promise<Buffer | undefined>;
  /**
   * Writes `update` if the value equals `expect`; returns whether it did. `expect` undefined: only if the key is
   * absent. Without `ttlMs` the key keeps its expiry. To delete instead, use `atomic().check(key, expect).delete(key)`.
   */
  compareAndPut(key: Key, expect: Value | undefined, update: Value, options?: WriteOptions): Promise<boolean>;
  /** Deletes the key; fine if it is absent. With `version`, rejects with CONDITION_FAILED unless the key has it. */
  delete(key: Key, options?: CallOptions & Partial<VersionCondition>): Promise<void>;
  /**
   * Takes `step` (1 to 2^53-1, default 1) numbers: [start, end), rising over all clients. Sequences have a namespace of
   * their own, and end at 2^53-1. Rejects with SEQUENCE_EXHAUSTED if fewer numbers are left.
   */
  getSequence(key: Key, step?: number, options?: CallOptions): Promise<Sequence>;
  /** Returns the next number that {@link SingleKeyCalls.getSequence} would give, without taking it. */
  getLatestSequence(key: Key, options?: ReadOptions): Promise<number>;
  /** Restarts the sequence at 0. */
  resetSequence(key: Key, options?: CallOptions): Promise<void>;
}

function checkStep(step: number): number {
  if (Number.isSafeInteger(step) && step >= 1) return step;
  throw new RheaError("INVALID_ARGUMENT", `getSequence: step ${step} given, expected a whole number in 1..2^53-1`);
}

/** Also for `version: undefined`, which is refused: `entry?.version` must not turn into an unconditional write. */
const hasVersion = <T extends object>(options: T | undefined): options is T & { readonly version: unknown } =>
  options !== undefined && "version" in options;

function entryOf({ cluster }: CallContext, result: KvResult, { routeKey }: Operation): VersionedEntry | undefined {
  const [row] = readResult(result).entries;
  if (row === undefined) return undefined;
  const entry = {
    key: fromLatin1(routeKey),
    value: detach(row.value),
    version: encodeVersion(cluster.clusterId, row.revision),
  };
  return row.ttlMs === 0 ? entry : { ...entry, ttlMs: row.ttlMs };
}

type Read = <T>(name: string, kind: ReadKind, key: Key, decode: Decode<T>, options?: ReadOptions) => Promise<T>;

function createRead(ctx: CallContext, priority: "normal" | "sheddable"): Read {
  return (name, kind, key, decode, options) =>
    new Promise((resolve, reject) => {
      const bytes = encodeKey(key);
      const routeKey = toLatin1(bytes);
      const { stale, maxStalenessMs, isStale, prefers } = readModeOf(options, ctx.options.readFrom);
      const withRevisions = kind === ReadKind.READ_MULTI_GET;
      const request = {
        kind,
        key: bytes,
        keys: withRevisions ? [bytes] : undefined,
        withRevisions,
        stale,
        maxStalenessMs,
      };
      const packEntry =
        (kind === ReadKind.READ_GET || withRevisions) && !stale && !maxStalenessMs ? request : undefined;
      const init = {
        name,
        routeKey,
        read: request,
        packEntry,
        isStale,
        prefers,
        priority,
        decode,
        resolve,
        reject,
      } as const;
      submit(ctx, new Operation(init), options);
    });
}

/** The commands that keep their key's expiry by default. */
const UPDATES: ReadonlySet<CommandKind> = new Set([
  CommandKind.CMD_MERGE,
  CommandKind.CMD_GET_AND_PUT,
  CommandKind.CMD_COMPARE_AND_PUT,
]);

type Write = <T>(key: Key, input: WriteInput, decode: Decode<T>, options: WriteOptions | undefined) => Promise<T>;

function createWrite(ctx: CallContext, priority: "normal" | "sheddable"): Write {
  const encode = (operation: Operation): void => encodeCommand(ctx, operation, operation.context as CommandBody);

  return (key, input, decode, options) =>
    new Promise((resolve, reject) => {
      const { name, kind, value, expect, step } = input;
      if (value === undefined && "value" in input) {
        const deletion =
          kind === CommandKind.CMD_COMPARE_AND_PUT ? "atomic().check(key, expect).delete(key)" : "delete";
        const why = `${name}: no value given; use "" for an empty one; ${deletion} removes a key`;
        throw new RheaError("INVALID_ARGUMENT", why);
      }
      const bytes = encodeKey(key);
      const context = {
        kind,
        key: bytes,
        value: value === undefined ? undefined : encodeValue(value),
        expect: expect === undefined ? undefined : encodeValue(expect, "expect"),
        step,
        ttlMs: value === undefined ? undefined : ttlOf(options),
        clearTtl: UPDATES.has(kind) && clearsTtl(options),
      } satisfies CommandBody;
      const isPlainPut =
        kind === CommandKind.CMD_PUT && context.ttlMs === undefined && !isIdempotencyKey(idempotencyOf(options));
      const packEntry = isPlainPut && fitsPack(context) ? context : undefined;
      const routeKey = toLatin1(bytes);
      submit(
        ctx,
        new Operation({ name, routeKey, encode, context, packEntry, priority, decode, resolve, reject }),
        options,
      );
    });
}

/**
 * The calls avoid `async`, which would cost a second promise and three microtasks. Only `getSequence` uses it, so that
 * an invalid step rejects instead of throwing. Each call must copy its keys and values before it returns, because
 * callers, also those of `batch`, may then reuse their buffers.
 */
export function createSingleKeyCalls(ctx: CallContext): SingleKeyCalls {
  // A caller who raises `maxOutstanding` wants a long queue, so its calls are not rejected early under overload.
  const priority = ctx.options.maxOutstanding > DEFAULT_MAX_OUTSTANDING ? "normal" : "sheddable";
  const write = createWrite(ctx, priority);
  const read = createRead(ctx, priority);
  const decodeEntry: Decode<VersionedEntry | undefined> = (result, operation) => entryOf(ctx, result, operation);

  return {
    get: (key, options) => read("get", ReadKind.READ_GET, key, decodeValue, options),
    getEntry: (key, options) => read("getEntry", ReadKind.READ_MULTI_GET, key, decodeEntry, options),
    containsKey: (key, options) => read("containsKey", ReadKind.READ_CONTAINS_KEY, key, decodeExists, options),
    put: (key, value, options) =>
      options?.keepTtl === true || hasVersion(options)
        ? writeInTransaction(ctx, "put", () => putOf(key, value, options), options).then(() => undefined)
        : write(key, { name: "put", kind: CommandKind.CMD_PUT, value }, decodeNothing, options),
    putEntry: (key, value, options) =>
      (options?.keepTtl === true || hasVersion(options)
        ? writeInTransaction(ctx, "put", () => putOf(key, value, options), options)
        : write(key, { name: "put", kind: CommandKind.CMD_PUT, value }, commandResult, options)
      ).then(({ revision }) => ({ version: encodeVersion(ctx.cluster.clusterId, revision) })),
    ttl: (key, options) => read("ttl", ReadKind.READ_TTL, key, decodeTtl, options),
    merge: (key, value, options) =>
      write(key, { name: "merge", kind: CommandKind.CMD_MERGE, value }, decodeNothing, options),
    putIfAbsent: (key, value, options) =>
      write(key, { name: "putIfAbsent", kind: CommandKind.CMD_PUT_IF_ABSENT, value }, decodePrevious, options),
    getAndPut: (key, value, options) =>
      write(key, { name: "getAndPut", kind: CommandKind.CMD_GET_AND_PUT, value }, decodePrevious, options),
    compareAndPut: (key, expect, value, options) =>
      write(
        key,
        { name: "compareAndPut", kind: CommandKind.CMD_COMPARE_AND_PUT, expect, value },
        decodeApplied,
        options,
      ),
    delete: (key, options) =>
      hasVersion(options)
        ? writeInTransaction(ctx, "delete", () => deleteOf(key), options).then(() => undefined)
        : write(key, { name: "delete", kind: CommandKind.CMD_DELETE }, decodeNothing, options),
    async getSequence(key, step = 1, options) {
      const input = { name: "getSequence", kind: CommandKind.CMD_GET_SEQUENCE, step: checkStep(step) };
      return write(key, input, decodeSequence, options);
    },
    getLatestSequence: (key, options) =>
      read("getLatestSequence", ReadKind.READ_LATEST_SEQUENCE, key, decodeLatest, options),
    resetSequence: (key, options) =>
      write(key, { name: "resetSequence", kind: CommandKind.CMD_RESET_SEQUENCE }, decodeNothing, options),
  };
}
