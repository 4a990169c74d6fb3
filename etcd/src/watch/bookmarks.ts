/**
 * Periodically sends a bookmark on each of a replica's watch streams: the revision from which the stream could resume
 * elsewhere. One job serves all streams, since there may be thousands.
 */
import type { Tenant } from "@rhea/common/admission";
import type { WatchStream } from "./stream.js";

const PERIOD_MS = 1_000;

export class Bookmarks {
  readonly #streams: ReadonlySet<WatchStream>;
  readonly #tenant: Tenant;
  #dueMs = 0;
  #isSending = false;

  constructor(streams: ReadonlySet<WatchStream>, tenant: Tenant) {
    this.#streams = streams;
    this.#tenant = tenant;
  }

  tick(nowMs: number): void {
    if (nowMs < this.#dueMs) return;
    this.#dueMs = nowMs + PERIOD_MS;
    this.send();
  }

  /** Queues no job for an idle keyspace. */
  send(): void {
    if (this.#isSending) return;
    const due = [...this.#streams].filter((stream) => stream.lacksBookmark);
    if (due.length === 0) return;
    this.#isSending = true;
    this.#tenant.run(() => {
      due.pop()?.sendBookmark();
      return (this.#isSending = due.length > 0);
    }, "bulk");
  }
}
