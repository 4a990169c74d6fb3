/** A round of raft runs hundreds of functions once each. V8 would leave them slow for the first tens of thousands of rounds. */
import { setFlagsFromString } from "node:v8";

/** By Node's major version: V8 renames its flags, and complains of one that it does not know. */
const FLAGS: Readonly<Record<number, string>> = {
  20: "--interrupt-budget=2000 --ticks-before-optimization=1 --bytecode-size-allowance-per-tick=1100",
  22: "--invocation-count-for-turbofan=400",
  24: "--invocation-count-for-turbofan=400",
};

/** Call it after the start, whose code is not worth optimizing. */
export function optimizeSooner(): void {
  const flags = FLAGS[Number.parseInt(process.versions.node)];
  if (flags !== undefined) setFlagsFromString(flags);
}
