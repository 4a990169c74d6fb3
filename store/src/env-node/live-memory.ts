/** Measures live memory after each full garbage collection, the only time when the heap size excludes garbage. */
import { PerformanceObserver, constants, type PerformanceEntry } from "node:perf_hooks";
import { getHeapStatistics } from "node:v8";
import type { LiveMemory } from "@rhea/etcd";

const isFull = ({ detail }: PerformanceEntry & { detail?: unknown }): boolean =>
  (detail as { kind: number }).kind === constants.NODE_PERFORMANCE_GC_MAJOR;

/** Reports live memory after each full garbage collection. Keeps no process alive. */
export function watchLiveMemory(onMeasured: (live: LiveMemory) => void): void {
  const observer = new PerformanceObserver((list) => {
    if (!list.getEntries().some(isFull)) return;
    const { used_heap_size: heapBytes, total_heap_size: pageBytes, external_memory: bufferBytes } = getHeapStatistics();
    onMeasured({ heapBytes, pageBytes, bufferBytes });
  });
  observer.observe({ entryTypes: ["gc"] });
}
