/** Runs a program in a network namespace whose TCP connections have a delay. Needs Linux, root, `cc` and `ip`. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const DELAY_LINE_SOURCE = fileURLToPath(new URL("delay-line.c", import.meta.url));

/** Sets the round-trip time of the delay line that uses `folder`, also before it starts. */
export function setRoundTrip(folder: string, roundTripMs: number): void {
  // The delay line maps this file, so it must not be truncated.
  const path = join(folder, "round-trip-ms");
  writeFileSync(path, "", { flag: "a" });
  writeFileSync(path, Int32Array.of(roundTripMs), { flag: "r+" });
}
