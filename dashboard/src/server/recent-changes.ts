/** The latest changes of one watch, as the page lists them. */
import type { RheaClient, WatchEvent } from "@rhea/client";
import { RheaError } from "@rhea/common";
import type { Change } from "../api.js";
import { escapeKey, previewOf } from "./key-text.js";

const MAX_CHANGES = 20;
const PREVIEW_BYTES = 80;

interface Entry {
  change: Change;
  readonly key: Buffer;
  /** Undefined once no purge can concern it. */
  version: string | undefined;
}

export class RecentChanges {
  /** Newest first. */
  readonly #entries: Entry[] = [];

  get list(): Change[] {
    return this.#entries.map(({ change }) => change);
  }

  add({ kind, key, value, version }: WatchEvent): void {
    const preview = value === undefined ? "" : previewOf(value, PREVIEW_BYTES);
    const change = { atMs: Date.now(), kind, key: escapeKey(key), preview };
    if (this.#entries.unshift({ change, key: Buffer.from(key), version }) > MAX_CHANGES) this.#entries.pop();
  }

  /** A watch does not report a purge, so this asks history about replaced values. True if any has gone. */
  async dropPurged(client: Pick<RheaClient, "history">, signal: AbortSignal): Promise<boolean> {
    let hasDropped = false;
    for (const [latest, ...earlier] of Map.groupBy(this.#entries, ({ change }) => change.key).values()) {
      const shown = earlier.filter(({ version }) => version !== undefined);
      if (latest === undefined || shown.length === 0) continue;
      const versions = await client.history(latest.key, { signal }).catch((thrown: unknown) => {
        if (RheaError.from(thrown).code === "HISTORY_UNAVAILABLE") for (const entry of shown) entry.version = undefined;
        return []; // after any other error, the next call asks again
      });
      for (const entry of shown) {
        if (!versions.some(({ version, value }) => version === entry.version && value === undefined)) continue;
        [entry.change, entry.version, hasDropped] = [{ ...entry.change, preview: "" }, undefined, true];
      }
    }
    return hasDropped;
  }
}
