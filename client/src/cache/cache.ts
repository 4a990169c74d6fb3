/** The public interface of a cache. */
import type { RheaError } from "@rhea/common";
import type { Key, KeyRange } from "../keys.js";
import type { CallOptions } from "../options.js";
import type { StalenessOptions } from "../watch/retries.js";
import type { CacheEntry } from "./cached-entries.js";

/**
 * What to cache: `prefix`, or `start` and `end`; `{ prefix: "" }` is all keys. `timeoutMs` applies to each request
 * that lists them. `signal` cancels the call, and later closes the cache.
 */
export interface CacheOptions extends KeyRange, CallOptions, StalenessOptions {
  /**
   * Called after each update with the keys that were written or removed, in key order, but not for the initial
   * contents. An update has one or more whole transactions. If the callback throws, the cache fails.
   */
  readonly onChange?: ((keys: Buffer[]) => void) | undefined;
  /** Called once if the cache fails for good, as with PERMISSION_DENIED. Default: a process warning. */
  readonly onError?: ((error: RheaError) => void) | undefined;
}

/**
 * A range in memory that follows the cluster. Reads with no `await` between them see one recent instant. They return
 * copies, and throw INVALID_ARGUMENT for keys outside the range, and {@link Cache.error} once the cache has ended.
 */
export interface Cache {
  get(key: Key): Buffer | undefined;
  getEntry(key: Key): CacheEntry | undefined;
  has(key: Key): boolean;
  /** In key order; by default all. Takes time in proportion to the whole cache. */
  entries(range?: KeyRange): CacheEntry[];
  readonly size: number;
  /** True during a reported outage, while the keys are listed again, and once the cache has ended. */
  readonly isStale: boolean;
  /** Why the cache has ended: its failure, CANCELLED if it was closed, or SHUTTING_DOWN if its client was. */
  readonly error: RheaError | undefined;
  /** Idempotent. */
  close(): void;
}

/** The client's call for caches. */
export interface CacheCalls {
  /** Resolves when the cache has every write that was acknowledged before the call. */
  cache(options: CacheOptions): Promise<Cache>;
}
