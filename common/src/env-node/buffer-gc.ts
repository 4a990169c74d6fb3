/**
 * Garbage collection for a program that moves much data. Dead buffers count as heap growth, and V8 by itself frees up
 * to 128 MiB of them only in a full collection, which marks the whole heap.
 */
import { PerformanceObserver, constants } from "node:perf_hooks";
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** New buffers that start a minor collection. With fewer, more of those that calls still use would be promoted. */
const YOUNG_BUFFER_BYTES = 12 << 20;
/**
 * A forced collection can be a full one, which stops the process for up to 4 ms per MiB. After 600 ms a store's groups
 * elect new leaders, so larger heaps are left to V8, which marks in steps.
 */
export const MAX_FORCED_HEAP_BYTES = 96 << 20;
const FILLER_SLOTS = 4_096;
const MIN_POLL_MS = 2;
const MAX_POLL_MS = 128;

/** Returns V8's function that forces a collection, by default a full one. */
export function exposeGc(): (options?: { type: "minor" }) => void {
  setFlagsFromString("--expose-gc");
  return runInNewContext("gc") as () => void;
}

/** The value of `--heap-growing-percent` that lets a heap grow by about `growthBytes` between full collections. */
export function growingPercent(heapBytes: number, growthBytes: number): number {
  // In steps of 10, so that the flag seldom changes.
  return Math.min(150, Math.max(30, 10 * Math.round((10 * growthBytes) / heapBytes)));
}

let percent = 0;

/**
 * Lets the heap, with its buffers, grow by about `growthBytes` between full collections, instead of to four times its
 * live size. V8 takes only a percentage, so call this again as the heap changes.
 */
export function limitHeapGrowth(growthBytes: number): void {
  const wanted = growingPercent(getHeapStatistics().used_heap_size, growthBytes);
  if (wanted !== percent) setFlagsFromString(`--heap-growing-percent=${(percent = wanted)}`);
}

let isPolling = false;

/** Frees short-lived buffers in minor collections, from now on. Keeps no process alive. */
export function freeBuffersEarly(): void {
  if (isPolling) return;
  isPolling = true;
  // They would count until a background thread has freed them.
  setFlagsFromString("--no-concurrent-array-buffer-sweeping");
  const gc = exposeGc();
  const isMarking = watchMarking();
  let lowBytes = bufferBytes();
  let lastBytes = lowBytes;
  const poll = (lastDelayMs: number): void => {
    const { external_memory: bytes, used_heap_size: heapBytes } = getHeapStatistics();
    const isBusy = Math.abs(bytes - lastBytes) > YOUNG_BUFFER_BYTES / 8;
    if (bytes > lowBytes + YOUNG_BUFFER_BYTES) {
      // While V8 marks in steps, a forced collection would finish the marking in one pause.
      if (heapBytes <= MAX_FORCED_HEAP_BYTES && !isMarking()) gc({ type: "minor" });
      else fillYoungGeneration();
      lowBytes = Infinity;
    }
    lastBytes = bufferBytes();
    lowBytes = Math.min(lowBytes, lastBytes);
    const delayMs = isBusy ? MIN_POLL_MS : Math.min(2 * lastDelayMs, MAX_POLL_MS);
    setTimeout(poll, delayMs, delayMs).unref();
  };
  poll(MAX_POLL_MS);
}

/** Garbage that the compiler cannot optimize away. */
const filler: unknown[][] = [];

/** Has V8 start a minor collection as any allocation may, so that it goes on marking in steps. */
function fillYoungGeneration(): void {
  const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === "new_space");
  for (let left = young?.space_available_size ?? 0; left >= 0; left -= 8 * FILLER_SLOTS)
    filler[0] = new Array<unknown>(FILLER_SLOTS);
}

const bufferBytes = (): number => getHeapStatistics().external_memory;

/**
 * Returns a function that tells whether a full collection is under way, up to two turns late. A GCProfiler would tell
 * at once, but each one that was stopped goes on recording until a full collection frees it.
 */
function watchMarking(): () => boolean {
  let isMarking = false;
  new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      const { kind } = (entry as unknown as { detail: { kind: number } }).detail;
      if (kind === constants.NODE_PERFORMANCE_GC_INCREMENTAL) isMarking = true;
      if (kind === constants.NODE_PERFORMANCE_GC_MAJOR) isMarking = false;
    }
  }).observe({ type: "gc" });
  return () => isMarking;
}
