/**
 * The resume position of a watch, and its encoding as a token. Each region has its own change log, so there is one log
 * position (mark) per subrange. Pure.
 *
 * For example, a watch of [a, z) across a split and a merge. `@n` is the step of the mark to read from next:
 *
 *     the watch starts in one region            [a, z)@10
 *     the region splits at "m"                  [a, z)@10              both halves are polled from 10
 *     the right half delivers a page            [a, m)@10  [m, z)@16   advance
 *     the left half delivers a page             [a, m)@12  [m, z)@16   advance
 *     they merge, and both polls reach step 20  [a, z)@20              coalesce
 *
 * A mark stays valid throughout, because a region inherits the revision and change logs of its ancestors.
 */
import { RheaError, firstWhere, fromLatin1, intersection, overlaps, toLatin1 } from "@rhea/common";
import { WatchPosition, type ChangeMark } from "@rhea/proto";
import type { Range } from "../keys.js";
import { decodeToken, encodeToken } from "../token.js";

/** The changes of the range before `from` have been seen. */
export interface Part extends Range {
  readonly from: ChangeMark;
}

/** Parts in key order, without gaps; at least one. */
export type Position = readonly Part[];

/** Clips a position to a range. */
export function clipTo(position: Position, range: Range): Position {
  return position
    .filter((part) => overlaps(part, range))
    .map((part) => ({ ...intersection(part, range), from: part.from }));
}

/**
 * Moves a range within one of the parts to another mark, in place. It replaces parts and never modifies one, because
 * callers advance shallow copies of a live position.
 */
export function advance(position: Part[], part: Part): void {
  const at = Math.max(0, firstWhere(position, ({ start }) => start > part.start) - 1);
  const whole = position[at] ?? part;
  const below = whole.start < part.start ? [{ ...whole, end: part.start }] : [];
  const above = whole.end === part.end ? [] : [{ ...whole, start: part.end }];
  position.splice(at, 1, ...below, part, ...above);
}

/** Merges, in place, the parts of a range that are all at one mark. The range must end where a part does. */
export function coalesce(position: Part[], part: Part): void {
  // A range that was split off has no part of its own before its first response.
  const at = position.findLastIndex(({ start }) => start <= part.start);
  const first = position[at] ?? part;
  const below = first.start < part.start ? [{ ...first, end: part.start }] : [];
  position.splice(at, position.findIndex(({ end }) => end === part.end) - at + 1, ...below, part);
}

export function isSameMark(a: ChangeMark | undefined, b: ChangeMark): boolean {
  return a?.step === b.step && a.history === b.history && Buffer.compare(a.key, b.key) === 0;
}

export function rangeOf(position: Position): Range {
  return { start: position[0]?.start ?? "", end: position.at(-1)?.end ?? "" };
}

export function encodePosition(position: Position, clusterId: number): string {
  const bounds = [...position.map(({ start }) => start), rangeOf(position).end].map(fromLatin1);
  const body = WatchPosition.encode({ clusterId, bounds, marks: position.map(({ from }) => from) }).finish();
  return encodeToken("p", body);
}

/** Throws INVALID_ARGUMENT for anything that {@link encodePosition} has not given. */
export function decodePosition(text: unknown): { readonly position: Position; readonly clusterId: number } {
  const refusal = (): RheaError =>
    new RheaError("INVALID_ARGUMENT", "option from: this is not a watch's position, or only a part of one");
  const decoded = decodeToken("p", text, (body) => WatchPosition.decode(body));
  if (decoded === undefined) throw refusal();
  const bounds = decoded.bounds.map(toLatin1);
  const position = decoded.marks.map((from, at) => ({ start: bounds[at] ?? "", end: bounds[at + 1] ?? "", from }));
  const isOrdered = position.every(({ start, end }, at) => (end === "" ? at === position.length - 1 : start < end));
  if (position.length === 0 || bounds.length !== position.length + 1 || !isOrdered) throw refusal();
  return { position, clusterId: decoded.clusterId };
}
