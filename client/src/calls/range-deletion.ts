/**
 * The arguments of `deleteRange`. Reads take an unset bound for the end of the keyspace. Here that would let one unset
 * variable delete everything, so only `all: true` opens a range.
 */
import { RheaError } from "@rhea/common";
import { isObject } from "../arguments/checks.js";
import { encodeBound, type Key, type KeyRange } from "../keys.js";
import type { CallOptions } from "../options.js";

/** What `deleteRange` deletes: a `prefix`, or from `start` up to but excluding `end`. No bound may be empty. */
export interface RangeToDelete {
  readonly prefix?: Key;
  readonly start?: Key;
  readonly end?: Key;
  /** Allows leaving out `start`, `end` or both, which then are the ends of the keyspace. Default false. */
  readonly all?: boolean;
}

type Arguments = RangeToDelete & CallOptions;

function refuse(why: string): never {
  throw new RheaError("INVALID_ARGUMENT", `deleteRange: ${why}, so nothing was deleted`);
}

/** Merges either form of the call. A bound counts wherever it is given: dropping it would delete too much. */
export function rangeDeletion(first: Key | Arguments, second: unknown, third?: Arguments): KeyRange & CallOptions {
  const range = (isObject(first) ? first : { start: first, end: second }) as Arguments;
  const options = (range === first ? (second as Arguments | undefined) : third) ?? {};
  const boundOf = (name: keyof KeyRange): Buffer | undefined => {
    const [bytes, again] = [range, options].filter((each) => name in each).map((each) => encodeBound(each[name]));
    if (bytes === undefined) return undefined;
    if (again?.equals(bytes) === false) refuse(`the range and the options differ in ${name}`);
    if (bytes.length > 0) return bytes;
    return refuse(`${name} is empty or unset (for an open range, leave it out and pass all: true)`);
  };
  const [prefix, start, end] = [boundOf("prefix"), boundOf("start"), boundOf("end")];
  if (prefix === undefined && (start === undefined || end === undefined) && (range.all ?? options.all) !== true)
    refuse("the range is open (give prefix, or start and end, or pass all: true)");
  const { timeoutMs = range.timeoutMs, signal = range.signal, traceparent = range.traceparent } = options;
  return { ...options, prefix, start, end, timeoutMs, signal, traceparent };
}
