/** The nondeterministic inputs of a campaign (a run of many seeds): real time and fresh seeds. */
import { randomInt } from "node:crypto";

/** Returns a function that says whether `seconds` have passed since now. */
export function deadlineIn(seconds: number): () => boolean {
  const endMs = performance.now() + seconds * 1000;
  return () => performance.now() >= endMs;
}

/** Returns the first of many seeds that no earlier campaign ran, most likely. */
export function freshSeed(): number {
  return randomInt(1_000_000, 2 ** 40);
}
