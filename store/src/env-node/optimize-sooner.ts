/** A round of raft runs hundreds of functions once each. V8 would leave them slow for the first tens of thousands of rounds. */
import { setFlagsFromString } from "node:v8";

/** By Node's major version: V8 renames its flags, and complains of one that it does not know. */
const FLAGS: Readonly<Record<number, string>> = {
  20: "--interrupt-budget=2000",
};

/** Call it after the start, whose code is not worth optimizing. */
export function optimizeSooner(): void {
  const flag = FLAGS[Number.parseInt(process.versions.node)];
  if (flag !== undefined) setFlagsFromString(flag);
}
