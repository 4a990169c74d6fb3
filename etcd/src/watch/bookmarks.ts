/** Has a replica's streams send their bookmarks, as one job: there may be thousands. */
import type { KeyspaceShare } from "../turns.js";
import type { WatchStream } from "./stream.js";

const PERIOD_MS = 1_000;

export class Bookmarks {
  readonly #streams: ReadonlySet<WatchStream>;
  readonly #share: KeyspaceShare;
  #dueMs = 0;
  #isSending = false;

  constructor(streams: ReadonlySet<WatchStream>, share: KeyspaceShare) {
    this.#streams = streams;
    this.#share = share;
  }

  tick(nowMs: number): void {
    if (nowMs < this.#dueMs) return;
    this.#dueMs = nowMs + PERIOD_MS;
    this.send();
  }

  /** An idle keyspace must not work: it would count as a neighbour for whom busy ones rest. */
  send(): void {
    if (this.#isSending) return;
    const due = [...this.#streams].filter((stream) => stream.lacksBookmark);
    if (due.length === 0) return;
    this.#isSending = true;
    this.#share.run(() => {
      due.pop()?.sendBookmark();
      return (this.#isSending = due.length > 0);
    }, "bulk");
  }
}
