/** The options of a watch, and their validation. */
import { RheaError, toLatin1 } from "@rhea/common";
import { WATCH_LIMITS } from "@rhea/proto";
import { encodeBound, encodeKey, encodeRange, keyAfter, type Key, type KeyRange, type Range } from "../keys.js";
import { integerOption } from "../option-range.js";
import type { CallOptions } from "../options.js";
import { clipTo, decodePosition, rangeOf, type Position } from "./position.js";
import type { StalenessOptions } from "./retries.js";

/**
 * What to watch: one of `key`, `prefix` and `range`, or `from` alone. `timeoutMs` is the time for it to begin; `signal`
 * also ends it later.
 */
export interface WatchOptions extends CallOptions, StalenessOptions {
  readonly key?: Key | undefined;
  /** All keys that begin with it; `""`: all keys. */
  readonly prefix?: Key | undefined;
  /** [start, end); an absent bound is the end of the keyspace on that side. */
  readonly range?: KeyRange | undefined;
  /** The `position` of an earlier watch, whose keys include these. Default: now. */
  readonly from?: string | undefined;
  /**
   * Default false. True: events carry the value that they replace. To resume, the earlier watch must have asked for
   * that too.
   */
  readonly previous?: boolean | undefined;
  /**
   * By default, changes come in batches of whole transactions, each of which leads to a state that the keys had.
   * True: `position` also stays at such states, so resuming repeats a batch whose events were delivered in part.
   * False: each region's changes come as they happen, so they can overtake earlier ones of another region.
   */
  readonly atomic?: boolean | undefined;
  /**
   * Unless `atomic` is false: the limit on one batch, counting keys, values and 512 bytes per event. At least 1 MiB;
   * default 256 MiB.
   */
  readonly maxBatchBytes?: number | undefined;
  /**
   * Called between two events, with the position, when every region has answered that it has nothing more. It is not
   * called while one of them cannot be reached.
   */
  readonly onProgress?: ((position: string) => void) | undefined;
  /** About how often `onProgress` is called: 100 to 10,000 ms, which is the default. */
  readonly progressMs?: number | undefined;
}

export interface WatchPlan extends StalenessOptions {
  readonly range: Range;
  /** The position to resume from, which belongs to exactly that range. */
  readonly from: { readonly position: Position; readonly clusterId: number } | undefined;
  readonly withPrevious: boolean;
  readonly isAtomic: boolean;
  /** Whether the position moves only at the end of a batch. */
  readonly resumesBatches: boolean;
  /** Every change of a single key leads to a state that it had, so its batches need no cuts. */
  readonly isByPage: boolean;
  readonly maxBatchBytes: number;
  readonly onProgress: ((position: string) => void) | undefined;
  readonly progressMs: number;
  readonly signal: AbortSignal | undefined;
}

const NAMES = [
  "key",
  "prefix",
  "range",
  "from",
  "previous",
  "atomic",
  "maxBatchBytes",
  "onProgress",
  "progressMs",
  "onStale",
  "onRecovered",
  "timeoutMs",
  "signal",
];

const isPlain = (value: unknown): boolean => Object.prototype.toString.call(value) === "[object Object]";

const invalid = (why: string): RheaError => new RheaError("INVALID_ARGUMENT", `watch: ${why}`);

/** Throws INVALID_ARGUMENT, KEY_TOO_LARGE. */
export function planWatch(options: WatchOptions | undefined): WatchPlan {
  const { previous = false, onProgress, onStale, onRecovered, signal } = options ?? {};
  const unknown = Object.keys(options ?? {}).find((name) => !NAMES.includes(name));
  if (unknown !== undefined) throw invalid(`there is no option ${unknown}; there are ${NAMES.join(", ")}`);
  if (signal !== undefined && !(signal instanceof AbortSignal)) throw invalid("signal must be an AbortSignal");
  if (typeof previous !== "boolean") throw invalid("previous must be true or false");
  for (const [name, callback] of Object.entries({ onProgress, onStale, onRecovered }))
    if (callback !== undefined && typeof callback !== "function") throw invalid(`${name} must be a function`);
  const progressMs = integerOption(options?.progressMs, "progressMs", WATCH_LIMITS.waitMs, 100, WATCH_LIMITS.waitMs);
  const earlier = options?.from === undefined ? undefined : decodePosition(options.from);
  const range = requestedRange(options ?? {}) ?? (earlier && rangeOf(earlier.position));
  if (range === undefined) throw invalid('give one of key, prefix and range; { prefix: "" } watches all keys');
  const from = earlier && { ...earlier, position: clipTo(earlier.position, range) };
  const known = from === undefined ? range : rangeOf(from.position);
  if (from?.position.length === 0 || known.start !== range.start || known.end !== range.end)
    throw invalid("the position is of other keys: resume with the keys of the watch that gave it, or with fewer");
  return {
    range,
    from,
    withPrevious: previous,
    resumesBatches: options?.atomic === true,
    isByPage: range.end === keyAfter(range.start),
    onProgress,
    progressMs,
    onStale,
    onRecovered,
    signal,
    ...batching(options ?? {}),
  };
}

function batching({ atomic = true, maxBatchBytes }: WatchOptions): Pick<WatchPlan, "isAtomic" | "maxBatchBytes"> {
  if (typeof atomic !== "boolean") throw invalid("atomic must be true or false");
  if (!atomic && maxBatchBytes !== undefined) throw invalid("maxBatchBytes has no effect with atomic: false");
  return {
    isAtomic: atomic,
    maxBatchBytes: integerOption(maxBatchBytes, "maxBatchBytes", 256 << 20, 1 << 20, Number.MAX_SAFE_INTEGER),
  };
}

function requestedRange({ key, prefix, range }: WatchOptions): Range | undefined {
  if ([key, prefix, range].filter((one) => one !== undefined).length > 1)
    throw invalid("give only one of key, prefix and range");
  if (key !== undefined) {
    const start = toLatin1(encodeKey(key));
    return { start, end: keyAfter(start) ?? "" };
  }
  if (prefix !== undefined) return encodeRange({ prefix: encodeBound(prefix) });
  if (range === undefined) return undefined;
  // Anything else, such as a list of two keys, would pass for all keys.
  if (!isPlain(range) || Object.keys(range).some((name) => !["start", "end", "prefix"].includes(name)))
    throw invalid("range must be { start, end } or { prefix }");
  return encodeRange(range);
}
