import type { ServerResponse } from "node:http";
import type { RheaClient } from "@rhea/client";
import { RheaError } from "@rhea/common";
import type { WatchUpdate } from "../api.js";
import { parseKey } from "./key-text.js";
import { RecentChanges } from "./recent-changes.js";

/** Browsers allow six connections per origin, and polling needs the rest. */
const MAX_STREAMS = 3;
const FLUSH_MS = 500;
const PURGE_CHECK_MS = 3_000;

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
    const changes = new RecentChanges();
    let [total, isSent] = [0, true];
    const send = (more?: Pick<WatchUpdate, "error">) =>
      response.write(`data: ${JSON.stringify({ changes: changes.list, total, ...more } satisfies WatchUpdate)}\n\n`);
    response.writeHead(200, { "content-type": "text/event-stream" });
    const timer = setInterval(() => {
      if (isSent || response.writableNeedDrain) return;
      isSent = true;
      send();
    }, FLUSH_MS);
    let purgeTimer: NodeJS.Timeout | undefined;
    try {
      if (++this.#open > MAX_STREAMS)
        throw new RheaError("SERVER_BUSY", `${MAX_STREAMS} windows are already watching: stop one of them`);
      const client = await this.#client();
      const watch = await client.watch({ prefix: parseKey(prefix), signal, atomic: false });
      send();
      const checkPurges = async (): Promise<void> => {
        if (await changes.dropPurged(client, signal)) isSent = false;
        purgeTimer?.refresh();
      };
      purgeTimer = setTimeout(() => void checkPurges(), PURGE_CHECK_MS);
      for await (const event of watch) {
        changes.add(event);
        [total, isSent] = [total + 1, false];
      }
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      if (!signal.aborted) send({ error: { code, message } });
    } finally {
      clearTimeout(purgeTimer);
      purgeTimer = undefined;
      this.#open--;
      clearInterval(timer);
      response.end();
    }
  }
}
