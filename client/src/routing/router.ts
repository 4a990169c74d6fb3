/**
 * Maps keys to regions, leaders and store addresses for the sender, like TiKV's region cache. Misses are looked up at
 * PD or the stores.
 *
 * Everything here may be stale. That costs only a retry, because stores check each request's epoch and leadership. A
 * lookup never replaces a route with an older epoch, nor a known leader, since PD learns of elections late. Repeated
 * outdated responses evict the cached routes, though, in case the cluster was recreated.
 */
import { RheaError, fromLatin1, type Clock, type ErrorDetails, type Scheduler, type TimerHandle } from "@rhea/common";
import type { RegionRoute, Store } from "@rhea/proto";
import { RangeCache } from "./range-cache.js";
import { covers, isNewer, toRoute, type Route } from "./route.js";

/** Regions a lookup asks for: the one wanted and those that follow it, which a scan or a list will want next. */
const PREFETCH = 16;
/** After a source failed the next one is asked first for this long. */
const SOURCE_PAUSE_MS = 1_000;
/** After this long without a response, the next source is queried in parallel. */
const HEDGE_DELAY_MS = 200;
/** Minimum interval between refreshes of one region. */
const REFRESH_MS = 500;
/** After this many lookups that return only older epochs, the cache is assumed wrong (the cluster was recreated). */
const MAX_OUTDATED_LOOKUPS = 5;

/** The result of a lookup: regions in key order, and their stores. */
export interface RouteResponse {
  readonly routes: readonly RegionRoute[];
  readonly stores: readonly Store[];
}

/** A place that knows routes: PD, or the stores themselves. */
export interface RouteSource {
  /** For messages. */
  readonly name: string;
  /**
   * Returns the region that holds `key` and up to `count` - 1 regions after it. Rejects with a RheaError. It must
   * report the responder's cluster id to `KnownCluster` first: calls take that id as known once they have a route.
   */
  routes(key: Buffer, count: number): Promise<RouteResponse>;
}

export interface RouterStats {
  lookups: number;
  failedLookups: number;
}

/** Why a source was of no use. */
interface Failure {
  readonly name: string;
  readonly error: RheaError;
}

interface Refresh {
  /** Monotonic. */
  atMs: number;
  /** Consecutive lookups that returned an older epoch. */
  outdated: number;
}

/** Lookups are single-flight: all keys in one gap of the cache share one lookup. */
export class Router {
  readonly stats: RouterStats = { lookups: 0, failedLookups: 0 };
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #sources: readonly RouteSource[];
  readonly #pausedUntilMs: number[];
  readonly #onStores: (() => void) | undefined;
  readonly #cache = new RangeCache((regionId) => this.#leaders.delete(regionId));
  readonly #leaders = new Map<number, number>();
  readonly #addresses = new Map<number, string>();
  readonly #labels = new Map<number, Store["labels"]>();
  readonly #pendingLookups = new Map<string, Promise<void>>();
  readonly #refreshes = new WeakMap<Route, Refresh>();
  /** No refresh starts before this monotonic time. Infinity while one is running. */
  #refreshAfterMs = 0;
  #outdatedLookups = 0;

  /** `sources`: in order of preference, at least one. */
  constructor(options: {
    readonly clock: Clock;
    readonly scheduler: Scheduler;
    readonly sources: readonly RouteSource[];
    /** Called when a lookup returns new addresses. */
    readonly onStores?: () => void;
  }) {
    this.#onStores = options.onStores;
    this.#clock = options.clock;
    this.#scheduler = options.scheduler;
    this.#sources = options.sources;
    this.#pausedUntilMs = options.sources.map(() => 0);
  }

  /** The region that holds `key` (Latin-1), as far as it is known. */
  get(key: string): Route | undefined {
    return this.#cache.get(key);
  }

  /** Drops a region that failed, unless a newer version of it came meanwhile. */
  evict(route: Route): void {
    if (this.#cache.evict(route)) this.#leaders.delete(route.regionId);
  }

  /** The store that is believed to lead a region. */
  leaderOf(regionId: number): number | undefined {
    return this.#leaders.get(regionId);
  }

  setLeader(regionId: number, storeId: number): void {
    this.#leaders.set(regionId, storeId);
  }

  /** Forgets the leader if it is still this store. */
  clearLeader(regionId: number, storeId: number): void {
    if (this.#leaders.get(regionId) === storeId) this.#leaders.delete(regionId);
  }

  addressOf(storeId: number): string | undefined {
    return this.#addresses.get(storeId);
  }

  /** A store's labels, as of the last lookup that named it. */
  labelsOf(storeId: number): Store["labels"] | undefined {
    return this.#labels.get(storeId);
  }

  /** Stores and their addresses, as far as known. */
  addresses(): ReadonlyMap<number, string> {
    return this.#addresses;
  }

  learnAddress(storeId: number, address: string): void {
    if (storeId !== 0 && address !== "") this.#addresses.set(storeId, address);
  }

  /**
   * Caches a region from an epoch error. `leader` is assumed to lead it if no leader is known: a split's child
   * campaigns on its parent's leader.
   */
  learnRegion(route: Route, leader: number | undefined): void {
    if (this.#cache.insert(route) && leader !== undefined && !this.#leaders.has(route.regionId))
      this.#leaders.set(route.regionId, leader);
  }

  /** Takes a NOT_LEADER hint. */
  learnLeader(regionId: number, leader: NonNullable<ErrorDetails["leader"]>): void {
    if (leader.address !== undefined) this.learnAddress(leader.storeId, leader.address);
    this.#leaders.set(regionId, leader.storeId);
  }

  /**
   * Fills the cache at `key`, with up to `count` regions from there on. If all sources fail, it rejects with their
   * combined error; a key that is known already costs nothing.
   */
  lookup(key: string, count = PREFETCH): Promise<void> {
    if (this.#cache.get(key) !== undefined) return Promise.resolve();
    const gap = this.#cache.gapAt(key);
    const pending = this.#pendingLookups.getOrInsertComputed(gap, () =>
      this.#fetch(key, count).finally(() => this.#pendingLookups.delete(gap)),
    );
    return pending.then(() => this.lookup(key, count)); // the shared lookup may have been for another key in the gap
  }

  /**
   * Refreshes a route in the background; the cached one stays usable meanwhile. Refreshes are rate-limited and run one
   * at a time, so that an outage does not flood PD.
   */
  refresh(key: string, route: Route): void {
    const now = this.#clock.monotonicMs();
    const last = this.#refreshes.get(route);
    if (now < this.#refreshAfterMs || (last !== undefined && now < last.atMs + REFRESH_MS)) return;
    this.#refreshes.set(route, { atMs: now, outdated: last?.outdated ?? 0 });
    this.#refreshAfterMs = Infinity;
    const end = (pauseMs: number): void => {
      this.#refreshAfterMs = this.#clock.monotonicMs() + pauseMs;
    };
    this.#fetch(key, PREFETCH).then(
      () => end(0),
      () => end(REFRESH_MS), // whoever needs the region keeps retrying
    );
  }

  /** Queries the sources in order, hedging to the next when one is slow. The first useful response wins. */
  #fetch(key: string, count: number): Promise<void> {
    const order = this.#order();
    const failures: (Failure | undefined)[] = order.map(() => undefined);
    return new Promise((resolve, reject) => {
      let queried = 0;
      let failed = 0;
      let timer: TimerHandle | undefined;
      const next = (): void => {
        timer?.cancel();
        const place = queried++;
        if (place >= order.length) return;
        // The first lookup is not hedged, so that the preferred source determines the cluster id.
        const shouldHedge = queried < order.length && this.#addresses.size > 0;
        if (shouldHedge) timer = this.#scheduler.setTimer(HEDGE_DELAY_MS, next);
        void this.#query(order[place] ?? 0, key, count).then((failure) => {
          if (failure === undefined) {
            queried = order.length;
            timer?.cancel();
            resolve();
            return;
          }
          failures[place] = failure;
          if (++failed === order.length) reject(combine(failures.flatMap((one) => one ?? [])));
          else if (failed === queried) next();
        });
      };
      next();
    });
  }

  /** Queries one source. Returns the failure, or undefined if the key's route is now current. */
  async #query(index: number, key: string, count: number): Promise<Failure | undefined> {
    const source = this.#sources[index];
    if (source === undefined) return { name: "nobody", error: new RheaError("UNAVAILABLE", "there is no source") };
    const before = this.#cache.get(key);
    this.stats.lookups++;
    let failure: RheaError;
    try {
      const response = await source.routes(fromLatin1(key), count);
      const isCurrent = this.#learn(response, key);
      const known = this.#cache.get(key);
      if (isCurrent || (known !== undefined && known !== before)) {
        this.#outdatedLookups = 0;
        const refresh = before === undefined ? undefined : this.#refreshes.get(before);
        if (refresh !== undefined) refresh.outdated = 0;
        return undefined;
      }
      failure = this.#onOutdated(response, known);
    } catch (error) {
      failure = RheaError.from(error);
      this.#pausedUntilMs[index] = this.#clock.monotonicMs() + SOURCE_PAUSE_MS;
    }
    this.stats.failedLookups++;
    return { name: source.name, error: failure };
  }

  #order(): number[] {
    const now = this.#clock.monotonicMs();
    const order = this.#sources.map((_, index) => index);
    const isPaused = (index: number): boolean => (this.#pausedUntilMs[index] ?? 0) > now;
    return [...order.filter((index) => !isPaused(index)), ...order.filter(isPaused)];
  }

  /**
   * Caches a response. Returns whether its route for the key is at least as new as the cached one. A response that
   * joins several stores' is ordered on the assumption that a region's first leader and a store's last address win.
   */
  #learn(response: RouteResponse, key: string): boolean {
    const hasNewAddress = response.stores.some(({ storeId, address }) => this.#addresses.get(storeId) !== address);
    for (const { storeId, address, labels } of response.stores) {
      this.learnAddress(storeId, address);
      this.#labels.set(storeId, labels);
    }
    if (hasNewAddress) this.#onStores?.();
    const reported: Route[] = [];
    for (const { region, leader } of response.routes) {
      if (region === null) continue;
      const route = toRoute(region);
      if (covers(route, key)) reported.push(route);
      if (!this.#take(route) || leader === null || leader.storeId === 0) continue;
      if (!this.#leaders.has(route.regionId)) this.#leaders.set(route.regionId, leader.storeId);
    }
    const known = this.#cache.get(key);
    return known !== undefined && reported.some((route) => route.regionId === known.regionId && !isNewer(known, route));
  }

  /** Caches one route; false if it is older than the cached one. */
  #take(route: Route): boolean {
    const before = this.#cache.region(route.regionId);
    if (!this.#cache.insert(route)) return false;
    const isConfirmed = before !== undefined && before === this.#cache.region(route.regionId);
    if (isConfirmed) this.#refreshes.set(before, { atMs: this.#clock.monotonicMs(), outdated: 0 });
    return true;
  }

  /** The error for an empty or outdated response. Repeated outdated responses evict the cached routes instead. */
  #onOutdated(response: RouteResponse, known: Route | undefined): RheaError {
    if (response.routes.length === 0) return new RheaError("REGION_NOT_FOUND", "no region holds the key");
    const refresh = known === undefined ? undefined : this.#refreshes.get(known);
    if (known !== undefined && refresh !== undefined) {
      if (++refresh.outdated >= MAX_OUTDATED_LOOKUPS) this.evict(known);
    } else if (++this.#outdatedLookups >= MAX_OUTDATED_LOOKUPS) {
      this.#outdatedLookups = 0;
      for (const route of this.#cache.routes()) this.evict(route);
    }
    return new RheaError("REGION_NOT_FOUND", "the answer is older than what stores said, or leaves the key out");
  }
}

/**
 * Combines the errors of all sources, with the code of the preferred one. PD_RECORDS_LOST is skipped, because a retry
 * at the stores may succeed.
 */
function combine(failures: readonly Failure[]): RheaError {
  const first = failures.find(({ error }) => error.code !== "PD_RECORDS_LOST") ?? failures[0];
  const reported = failures.map(({ name, error }) => `${name}: ${error.message}`).join("; ");
  return new RheaError(first?.error.code ?? "UNAVAILABLE", `route lookup: ${reported}`, { cause: first?.error });
}
