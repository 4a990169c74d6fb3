/**
 * Encodes the state of a paged scan as a token, from which another client can continue. For a consistent scan it names
 * the pins: the engine snapshots that stores hold for it. Its parts are in key order and cover the range without gaps,
 * so only their boundaries are encoded. A token grants nothing: pins belong to a user, and stores check every read.
 */
import { RheaError, fromLatin1, isInRange, toLatin1 } from "@rhea/common";
import { ScanCursor, type RangeSummary } from "@rhea/proto";
import type { Range } from "../keys.js";
import type { Route } from "../routing/route.js";
import { decodeToken, encodeToken } from "../token.js";
import type { Part } from "./parts.js";

/** What the first page fixes for all pages. */
export interface PagedScan extends Range {
  /** Empty if each page reads the current state. */
  readonly parts: readonly Part[];
  readonly reverse: boolean;
  readonly forWatch: boolean;
  /** Of the earlier pages; null unless they give range tokens. */
  readonly summary: RangeSummary | null;
}

export interface Cursor extends PagedScan {
  readonly clusterId: number;
  readonly lastKey: string;
}

/** A store finds a pin by its ID, whichever region the request names. */
const NO_REGION: Route = { regionId: 0, start: "", end: "", confVer: 0, version: 0, replicas: [] };

export function encodeCursor({ start, end, parts, lastKey, clusterId, reverse, forWatch, summary }: Cursor): string {
  const bounds = [start, ...parts.slice(1).map((part) => part.start), end].map(fromLatin1);
  const stamps = parts.map(({ stamp }) => stamp);
  const cursor = { clusterId, bounds, stamps, lastKey: fromLatin1(lastKey), reverse, forWatch, summary };
  return encodeToken("c", ScanCursor.encode(cursor).finish());
}

/** Throws INVALID_ARGUMENT for anything that {@link encodeCursor} has not given. */
export function decodeCursor(text: unknown): Cursor {
  const cursor = decodeToken("c", text, (body) => fromWire(ScanCursor.decode(body)));
  if (cursor !== undefined) return cursor;
  throw new RheaError("INVALID_ARGUMENT", "option cursor: this is not a page's cursor, or only a part of one");
}

function fromWire(wire: ScanCursor): Cursor | undefined {
  const { stamps, clusterId, reverse, forWatch, summary } = wire;
  const bounds = wire.bounds.map(toLatin1);
  const [start = "", end = "", lastKey] = [bounds[0], bounds.at(-1), toLatin1(wire.lastKey)];
  const parts = stamps.map((stamp, at): Part => ({
    start: bounds[at] ?? "",
    end: bounds[at + 1] ?? "",
    keys: undefined,
    route: NO_REGION,
    stamp,
    leaderStoreId: stamp.storeId,
  }));
  const isOrdered = parts.every((part, at) => (part.end === "" ? at === parts.length - 1 : part.start < part.end));
  const isValid =
    isOrdered && bounds.length === Math.max(1, parts.length) + 1 && lastKey !== "" && isInRange(lastKey, start, end);
  return isValid ? { start, end, parts, lastKey, clusterId, reverse, forWatch, summary } : undefined;
}
