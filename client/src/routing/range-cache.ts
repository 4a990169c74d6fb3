/** The ordered cache of regions: pure, no I/O. Only the router uses it. */
import { createOrderedMap, coversRange } from "@rhea/common";
import { covers, isNewer, type Route } from "./route.js";

/**
 * Start key -> region. Invariants: no two entries overlap; each region id appears at most once; an entry is never
 * replaced by an older epoch.
 */
export class RangeCache {
  readonly #tree = createOrderedMap<Route>();
  readonly #byId = new Map<number, Route>();
  readonly #pair: [string, Route] = ["", undefined as unknown as Route];
  readonly #onGone: (regionId: number) => void;

  /** `onGone` is called for each region whose whole range another region has taken over. */
  constructor(onGone: (regionId: number) => void = () => undefined) {
    this.#onGone = onGone;
  }

  /** Returns the region that holds `key` (Latin-1). */
  get(key: string): Route | undefined {
    const pair = this.#tree.getPairOrNextLower(key, this.#pair);
    if (pair === undefined) return undefined;
    const route = pair[1];
    return route.end === "" || key < route.end ? route : undefined;
  }

  region(regionId: number): Route | undefined {
    return this.#byId.get(regionId);
  }

  /** All entries in key order. */
  routes(): Route[] {
    return this.#tree.valuesArray();
  }

  /**
   * Inserts a newer route, evicting all that it overlaps. An older route is rejected, and an equal one leaves the
   * cached object in place, because the sender and the router detect a changed route by identity. Returns whether the
   * cache now has this route or an equal one.
   */
  insert(route: Route): boolean {
    const known = this.#byId.get(route.regionId);
    if (known !== undefined) {
      if (isNewer(known, route)) return false;
      // A user's routes are narrowed to its grants, so they can grow within one epoch.
      if (!isNewer(route, known) && coversRange(known, route.start, route.end)) return true;
    }
    const overlaps = this.#overlaps(route);
    for (const other of overlaps) {
      // Of different regions that overlap, the one with the higher version was split or merged later (confVer does not
      // compare).
      if (other.regionId !== route.regionId && other.version > route.version) return false;
    }
    if (known !== undefined) this.#remove(known);
    for (const other of overlaps) {
      this.#remove(other);
      if (other.regionId !== route.regionId && coversRange(route, other.start, other.end)) this.#onGone(other.regionId);
    }
    this.#tree.set(route.start, route);
    this.#byId.set(route.regionId, route);
    return true;
  }

  /**
   * Removes the entry if it is still this exact one: a late error about an older version does not evict a fresh entry.
   */
  evict(route: Route): boolean {
    if (this.#byId.get(route.regionId) !== route) return false;
    this.#remove(route);
    return true;
  }

  /**
   * Identifies the gap in the cache in which `key` lies: the end of the entry before it. All keys of one gap may wait
   * for one lookup.
   */
  gapAt(key: string): string {
    const pair = this.#tree.getPairOrNextLower(key, this.#pair);
    return pair === undefined ? "" : pair[1].end;
  }

  #overlaps(route: Route): Route[] {
    const found: Route[] = [];
    const before = this.#tree.getPairOrNextLower(route.start);
    if (before !== undefined && covers(before[1], route.start)) found.push(before[1]);
    let next = this.#tree.nextHigherPair(route.start);
    while (next !== undefined && (route.end === "" || next[0] < route.end)) {
      found.push(next[1]);
      next = this.#tree.nextHigherPair(next[0]);
    }
    return found;
  }

  #remove(route: Route): void {
    if (this.#tree.get(route.start) === route) this.#tree.delete(route.start);
    if (this.#byId.get(route.regionId) === route) this.#byId.delete(route.regionId);
  }
}
