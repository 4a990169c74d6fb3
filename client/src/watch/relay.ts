/** The calls with which the gateway reads changes once for many watchers. They are not part of the public API. */
import { RheaError } from "@rhea/common";
import { WATCH_LIMITS, type RelayReader, type WatchRelay } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import { BatchReader } from "./batch-reader.js";
import { eventOf, isEvent, type WatchEvent } from "./events.js";
import { encodePosition } from "./position.js";
import { Retries, type RetryDependencies } from "./retries.js";
import { inTransactionOrder } from "./transaction-order.js";
import { planWatch, type WatchOptions } from "./watch-options.js";
import { startWatch } from "./watch-start.js";

export function createWatchRelay(ctx: CallContext, retrying: RetryDependencies): WatchRelay<WatchOptions, WatchEvent> {
  return {
    async begin(options) {
      const plan = planWatch(options);
      const { pages, position } = await startWatch(ctx, plan, options, false);
      if (plan.from === undefined) return { position, isCurrent: true };
      // Passing a stretch without changes lets the watcher join a reader that has passed it too.
      return {
        position: pages.map(({ start, end, next }) => ({ start, end, from: next })),
        isCurrent: !pages.some(({ more }) => more),
      };
    },
    read(position, options): RelayReader {
      const batches = { ...options, isByPage: !options.isAtomic, progressMs: WATCH_LIMITS.waitMs };
      const reader = new BatchReader(ctx, new Retries(retrying, options), batches, position);
      return {
        get position() {
          return reader.position;
        },
        async next() {
          const batch = await reader.next();
          const { logs, end, more = false } = batch;
          const changes = (options.isAtomic ? inTransactionOrder(logs) : logs.flat()).filter(isEvent);
          return { changes, end, more, commit: () => reader.commit(batch) };
        },
        close: () => reader.close(new RheaError("CANCELLED", "watch: cancelled by the caller")),
      };
    },
    eventOf: (change) => eventOf(change, ctx.cluster.clusterId),
    encode: (position) => encodePosition(position, ctx.cluster.clusterId),
  };
}
