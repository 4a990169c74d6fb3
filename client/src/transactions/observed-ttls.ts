/**
 * The TTLs that one run of a transaction's callback depends on. A renewal keeps its key's version, so these need checks
 * of their own. Only a TTL that the callback has accessed counts, or heartbeats would abort whoever reads their keys.
 */
import { fromLatin1, toLatin1 } from "@rhea/common";
import type { Entry } from "../calls/scan-options.js";
import { ttlCheck, type TransactionEntry } from "../calls/transaction-command.js";

const INSPECT = Symbol.for("nodejs.util.inspect.custom");

export class ObservedTtls {
  /** The shortest TTL that the callback has seen of each key (Latin-1). */
  readonly #ttlsMs = new Map<string, number>();
  /** Those of the keys whose TTL came from `getEntry`. */
  readonly #named = new Set<string>();

  /** Returns a copy of the entry that records accesses to its `ttlMs`. */
  track(entry: Entry, source: "getEntry" | "scan"): Entry {
    const { ttlMs } = entry;
    // A key gains a TTL only by a write, which changes its version.
    if (ttlMs === undefined) return entry;
    const [key, tracked] = [toLatin1(entry.key), { ...entry }];
    const get = (): number => {
      this.#ttlsMs.set(key, Math.min(ttlMs, this.#ttlsMs.get(key) ?? ttlMs));
      if (source === "getEntry") this.#named.add(key);
      return ttlMs;
    };
    const set = (value: unknown): void => void Object.defineProperty(tracked, "ttlMs", { value, writable: true });
    return Object.defineProperties(tracked, { ttlMs: { get, set }, [INSPECT]: { value: () => entry } });
  }

  /**
   * A scanned key is checked only if it is written: a callback that looks through many members for the idle ones would
   * otherwise never commit.
   */
  checks(writes: ReadonlyMap<string, unknown>): TransactionEntry[] {
    return [...this.#ttlsMs]
      .filter(([key]) => this.#named.has(key) || writes.has(key))
      .map(([key, ttlMs]) => ttlCheck(fromLatin1(key), ttlMs));
  }
}
