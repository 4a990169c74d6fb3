import { setFlagsFromString } from "node:v8";

/**
 * For a program that moves much data. Has V8 free short-lived buffers in minor collections. They count as heap growth
 * until then, and would start one full collection after another.
 */
export function freeBuffersEarly(): void {
  setFlagsFromString("--no-concurrent-array-buffer-sweeping");
  // Young buffers start a minor collection at four times this size, whatever --max-semi-space-size says. With Node 24's
  // default that is 128 MiB, and a full collection comes first. Node 20 and 26 lack the flag.
  if (process.versions.v8.startsWith("13.")) setFlagsFromString("--scavenger-max-new-space-capacity-mb=8");
}
