import type { ServerResponse } from "node:http";
import type { RheaClient } from "@rhea/client";
import { RheaError } from "@rhea/common";
import type { Change, WatchUpdate } from "../api.js";
import { escapeKey, parseKey, previewOf } from "./key-text.js";

/** Browsers allow six connections per origin, and polling needs the rest. */
const MAX_STREAMS = 3;
const MAX_CHANGES = 20;
const PREVIEW_BYTES = 80;
const FLUSH_MS = 500;

/**
 * Relays watches as server-sent events. Each event replaces the last, so a busy prefix or a slow page builds up no
 * backlog.
 */
export class WatchStreams {
  readonly #client: () => Promise<RheaClient>;
  #open = 0;

  constructor(client: () => Promise<RheaClient>) {
    this.#client = client;
  }

  /** Runs until `signal` aborts. Errors are sent as events, because EventSource hides the body of an error response. */
  async serve(prefix: string, response: ServerResponse, signal: AbortSignal): Promise<void> {
    const changes: Change[] = [];
    let [total, sent] = [0, 0];
    const send = (update: WatchUpdate) => response.write(`data: ${JSON.stringify(update)}\n\n`);
    response.writeHead(200, { "content-type": "text/event-stream" });
    const timer = setInterval(() => {
      if (sent === total || response.writableNeedDrain) return;
      sent = total;
      send({ changes, total });
    }, FLUSH_MS);
    try {
      if (++this.#open > MAX_STREAMS)
        throw new RheaError("SERVER_BUSY", `${MAX_STREAMS} windows are already watching: stop one of them`);
      const watch = await (await this.#client()).watch({ prefix: parseKey(prefix), signal, atomic: false });
      send({ changes, total });
      for await (const { kind, key, value } of watch) {
        const preview = value === undefined ? "" : previewOf(value, PREVIEW_BYTES);
        if (changes.unshift({ atMs: Date.now(), kind, key: escapeKey(key), preview }) > MAX_CHANGES) changes.pop();
        total++;
      }
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      if (!signal.aborted) send({ changes, total, error: { code, message } });
    } finally {
      this.#open--;
      clearInterval(timer);
      response.end();
    }
  }
}
