/** Remembers which keys a region's latest revisions wrote, but only while readers may come back to validate. */
import type { Scheduler } from "@rhea/common";
import { DATA } from "../../format/keys.js";
import { touchesAny, type Access } from "../transactions/conflicts.js";

/** Writes are tracked for one to two such periods after a read. Beyond MAX_BYTES the oldest are forgotten early. */
const PERIOD_MS = 1_000;
const MAX_BYTES = 256 << 10;
/** Estimated memory of a key beside its characters. */
const KEY_BYTES = 64;

interface Owner {
  readonly revision: number;
  readonly context: { readonly env: { readonly scheduler: Scheduler } };
}

/** The user keys whose values these rows are. */
export function valueKeysOf(rows: readonly { readonly key: string }[]): string[] {
  return rows.filter(({ key }) => key.startsWith(DATA)).map(({ key }) => key.slice(DATA.length));
}

const bytesOf = (keys: readonly string[]): number => keys.reduce((sum, key) => sum + KEY_BYTES + key.length, KEY_BYTES);

export class RecentWrites {
  readonly #region: Owner;
  /** The keys of consecutive revisions, ending with `#newest`. Undefined while nothing is tracked. */
  #revisions: string[][] | undefined;
  #newest = 0;
  #bytes = 0;
  #wasRead = false;

  constructor(region: Owner) {
    this.#region = region;
  }

  /** Call it for a read that may be validated later. */
  track(): void {
    this.#wasRead = true;
    if (this.#revisions !== undefined) return;
    this.#revisions = [];
    this.#bytes = 0;
    this.#stopWhenIdle();
  }

  /** Takes the rows of the region's present revision. */
  onWrite(rows: readonly { readonly key: string }[]): void {
    if (this.#revisions === undefined) return;
    // Merges, raft snapshots and large range deletions raise the revision without naming keys.
    if (this.#newest !== this.#region.revision - 1) this.#revisions.length = this.#bytes = 0;
    this.#newest = this.#region.revision;
    const keys = valueKeysOf(rows);
    this.#revisions.push(keys);
    this.#bytes += bytesOf(keys);
    while (this.#bytes > MAX_BYTES) this.#bytes -= bytesOf(this.#revisions.shift() ?? []);
  }

  /** True only if it is certain that no revision after `since` wrote one of the keys. */
  isUnchanged(access: Access, since: number): boolean {
    const count = this.#region.revision - since;
    if (count === 0) return true;
    const known = this.#newest === this.#region.revision ? (this.#revisions ?? []) : [];
    return count > 0 && count <= known.length && !known.slice(-count).some((keys) => touchesAny(access, keys));
  }

  #stopWhenIdle(): void {
    this.#wasRead = false;
    this.#region.context.env.scheduler.setTimer(PERIOD_MS, () => {
      if (this.#wasRead) this.#stopWhenIdle();
      else this.#revisions = undefined;
    });
  }
}
