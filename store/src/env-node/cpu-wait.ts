import { readFileSync } from "node:fs";

/** The total time that the main thread was runnable but had no core. It is 0 where the kernel does not report it, as outside Linux. */
export function cpuWaitMs(path = "/proc/self/schedstat"): number {
  try {
    const [, waitNs] = readFileSync(path, "latin1").split(" ");
    return Number(waitNs) / 1e6 || 0;
  } catch {
    return 0;
  }
}
