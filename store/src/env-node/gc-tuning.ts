/**
 * Tunes garbage collection to limit memory. V8 collects on allocation, so a store that goes idle after a burst would
 * keep its buffers for minutes.
 */
import { setFlagsFromString } from "node:v8";
import { MAX_FORCED_HEAP_BYTES, exposeGc, freeBuffersEarly, limitHeapGrowth } from "@rhea/common/env-node";

const POLL_MS = 5_000;
/** Share of the time in which the event loop works, below which a pause of some tens of ms meets few requests. */
const IDLE_RATIO = 0.1;
const GROWTH_BYTES = 24 << 20;
/** Polls until a second collection, by which time results cached for retries have been dropped. */
const AGAIN_AFTER = 5;
/**
 * Room for the young buffers between two minor collections, and for what is promoted meanwhile. With the usual room,
 * one keyspace's lists would cause several full collections a second, and all tenants would wait for them.
 */
const HEAP_GROWTH_BYTES = { usual: 40 << 20, busyKeyspaces: 96 << 20 };

function heldBytes(): number {
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

/**
 * Returns a poll function. It takes the event-loop utilization (0 to 1) since the last poll, and returns whether it
 * forced a collection.
 */
export function idleCollector(maxHeapBytes: number): (utilization: number) => boolean {
  let minBytes = heldBytes();
  let pollsLeft = Infinity;
  return (utilization) => {
    const bytes = heldBytes();
    minBytes = Math.min(minBytes, bytes);
    const hasGrown = bytes > minBytes + GROWTH_BYTES;
    if (utilization > IDLE_RATIO || (!hasGrown && --pollsLeft > 0)) return false;
    if (process.memoryUsage().heapUsed > maxHeapBytes) return false;
    exposeGc()();
    minBytes = heldBytes();
    pollsLeft = hasGrown ? AGAIN_AFTER : Infinity;
    return true;
  };
}

/**
 * Collects when the process has grown and is idle, and sooner than V8 would when it is busy. Keeps no process alive.
 */
export function keepHeapSmall({ servesKeyspaces }: { readonly servesKeyspaces: boolean }): void {
  // V8 does not count LevelDB's batches, which grow with the heap.
  limitHeapGrowth(HEAP_GROWTH_BYTES.usual);
  // After one backlog, V8 would allocate queue entries in the old generation for good. Dead ones there keep their calls
  // alive until a full collection.
  if (servesKeyspaces) setFlagsFromString("--no-allocation-site-pretenuring");
  freeBuffersEarly();
  const poll = idleCollector(MAX_FORCED_HEAP_BYTES);
  let use = performance.eventLoopUtilization();
  setInterval(() => {
    const { utilization } = performance.eventLoopUtilization(use);
    use = performance.eventLoopUtilization();
    limitHeapGrowth(HEAP_GROWTH_BYTES[servesKeyspaces && utilization > IDLE_RATIO ? "busyKeyspaces" : "usual"]);
    poll(utilization);
  }, POLL_MS).unref();
}
