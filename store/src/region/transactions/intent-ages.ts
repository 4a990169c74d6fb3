/** Measures how long intents have made requests wait, which tells a slow transaction from one that is stuck. */
import { touchesAny, type Access } from "./conflicts.js";
import type { ReadonlyIntents } from "./intent-index.js";

export class IntentAges {
  /**
   * By key (Latin-1): the attempt that holds it, and when that was first seen. The age restarts when another attempt
   * takes the key, so a key that is merely busy does not look stuck.
   */
  readonly #seen = new Map<string, { readonly id: string; readonly sinceMs: number }>();

  /**
   * The age of the oldest intent that blocks a read or range deletion, counted from the first call that found it.
   * Undefined if there is none.
   */
  oldestMs({ holders, shares }: ReadonlyIntents, access: Access, nowMs: number): number | undefined {
    const idOn = (key: string): string | undefined => holders.get(key) ?? shares.get(key)?.[0]?.id;
    for (const [key, { id }] of this.#seen) if (idOn(key) !== id) this.#seen.delete(key);
    let oldestMs: number | undefined;
    for (const key of access.range ? [...holders.keys(), ...shares.keys()] : access.keys) {
      const id = access.isRead ? holders.get(key) : idOn(key);
      if (id === undefined || !touchesAny(access, [key])) continue;
      const seen = this.#seen.getOrInsertComputed(key, () => ({ id, sinceMs: nowMs }));
      oldestMs = Math.max(oldestMs ?? 0, nowMs - seen.sinceMs);
    }
    return oldestMs;
  }
}
