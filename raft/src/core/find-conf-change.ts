import { InvariantError } from "@rhea/common";
import type { Storage } from "./types.js";

const PAGE_BYTES = 1024 * 1024;

/**
 * Whether a stored entry in [lo, hi) is a membership change. Reads the entries in pages if the storage has no
 * `hasConfChange`.
 */
export function containsConfChange(
  storage: Pick<Storage, "entries" | "hasConfChange">,
  lo: number,
  hi: number,
): boolean {
  if (storage.hasConfChange !== undefined) return storage.hasConfChange(lo, hi);
  for (let next = lo; next < hi;) {
    const page = storage.entries(next, hi, PAGE_BYTES);
    if (page.length === 0) throw new InvariantError(`the storage returned no entries for [${next}, ${hi})`);
    if (page.some(({ type }) => type !== "normal")) return true;
    next += page.length;
  }
  return false;
}
