import { existsSync, readFileSync } from "node:fs";

const LIMITS = "/proc/self/limits";

/** How many file descriptors this process may have; undefined where that is unknown, as outside Linux. */
export function maxOpenFiles(): number | undefined {
  const files = existsSync(LIMITS) ? /^Max open files +(\d+)/m.exec(readFileSync(LIMITS, "latin1"))?.[1] : undefined;
  return files === undefined ? undefined : Number(files);
}
