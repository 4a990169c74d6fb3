/** The contents of a cache. Every method is synchronous, so a reader never sees part of an update. */
import { fromLatin1, isInRange, toLatin1 } from "@rhea/common";
import type { Version } from "../version.js";
import type { WatchEvent } from "../watch/events.js";
import type { Range } from "../watch/position.js";

/** A key in a cache. All readers share its buffers, so do not modify them. */
export interface CacheEntry {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly version: Version;
}

/** Copies the bytes out of their message or Node's buffer pool, which a long-lived entry would keep alive. */
export function cacheEntry({ key, value, version }: CacheEntry): CacheEntry {
  const bytes = Buffer.allocUnsafeSlow(key.length + value.length);
  value.copy(bytes, key.copy(bytes));
  return { key: bytes.subarray(0, key.length), value: bytes.subarray(key.length), version };
}

/** Keys are Latin-1. */
export class CachedEntries {
  #entries = new Map<string, CacheEntry>();
  /** Undefined after a key was added or removed. */
  #sortedKeys: string[] | undefined;

  get size(): number {
    return this.#entries.size;
  }

  get(key: string): CacheEntry | undefined {
    return this.#entries.get(key);
  }

  inRange({ start, end }: Range): CacheEntry[] {
    this.#sortedKeys ??= [...this.#entries.keys()].sort();
    return this.#sortedKeys.filter((key) => isInRange(key, start, end)).flatMap((key) => this.#entries.get(key) ?? []);
  }

  /** Returns the keys of the events, in key order. */
  apply(events: readonly WatchEvent[]): Buffer[] {
    const latest = new Map(events.map((event) => [toLatin1(event.key), event]));
    for (const [key, event] of latest) {
      const { size } = this.#entries;
      if (event.kind === "put") this.#entries.set(key, cacheEntry(event));
      else this.#entries.delete(key);
      if (this.#entries.size !== size) this.#sortedKeys = undefined;
    }
    return [...latest.keys()].sort().map(fromLatin1);
  }

  /** Returns the keys that differ, in key order. */
  replace(entries: Map<string, CacheEntry>): Buffer[] {
    const changed = [...this.#entries.keys()].filter((key) => !entries.has(key));
    for (const [key, { version, value }] of entries) {
      const old = this.#entries.get(key);
      if (old?.version !== version || !old.value.equals(value)) changed.push(key);
    }
    this.#entries = entries;
    this.#sortedKeys = undefined;
    return changed.sort().map(fromLatin1);
  }
}
