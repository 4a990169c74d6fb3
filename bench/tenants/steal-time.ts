/**
 * Steal time: the CPU time that a virtual machine wanted, but its host gave to others. A few percent of it can double a
 * p99.
 */
import { readFileSync } from "node:fs";

function readTicks(): { readonly stolen: number; readonly total: number } {
  const ticks = readFileSync("/proc/stat", "utf8").split(/\s+/).slice(1, 9).map(Number);
  return { stolen: ticks[7] ?? 0, total: ticks.reduce((sum, count) => sum + count) };
}

/** The returned function gives the percentage since its previous call. */
export function watchStealTime(): () => number {
  let last = readTicks();
  return () => {
    const before = last;
    last = readTicks();
    return (100 * (last.stolen - before.stolen)) / (last.total - before.total);
  };
}
