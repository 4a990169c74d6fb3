/** Refuses reads outside the range of a snapshot or cache. */
import { RheaError, coversRange, fromLatin1, quoteKey } from "@rhea/common";
import type { Range } from "../keys.js";

/** Whether the first range is not empty and lies within the second. */
export function isWithin({ start, end }: Range, range: Range): boolean {
  return (end === "" || start < end) && coversRange(range, start, end);
}

export function outsideError(what: string, holder: "snapshot" | "cache", { start, end }: Range): RheaError {
  const bounds = `from ${quoteKey(fromLatin1(start))} ${end === "" ? "on" : `up to ${quoteKey(fromLatin1(end))}`}`;
  return new RheaError("INVALID_ARGUMENT", `${what} is not within the ${holder}, which has the keys ${bounds}`);
}
