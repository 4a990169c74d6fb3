/**
 * What the workloads of an ageing cluster share. Each has `replace`, which writes a generation of its data in place of
 * the one before, and `verify`, which reads all of it. Generation 0 fills an empty cluster.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";

/** The live data of one workload. */
export interface Size {
  readonly keys: number;
  readonly valueBytes: number;
}

/** For anything that must happen eventually. It only ends a run that is stuck. */
export const PATIENCE_MS = 300_000;

export const keyOf = (prefix: string, index: number): string => `${prefix}/${String(index).padStart(10, "0")}`;

/** Incompressible, and derived from `name`, so that checking a read needs no copy of the data. */
export function valueOf(name: string, { valueBytes }: Size): Buffer {
  return createHash("shake128", { outputLength: valueBytes }).update(name).digest();
}

export function assertValue(value: Uint8Array | undefined, name: string, size: Size): void {
  assert.ok(value !== undefined, `${name} is missing`);
  assert.ok(valueOf(name, size).equals(value), `${name} has a wrong value`);
}

/** The numbers from `first`, `count` in all, in lists of at most `length`. */
export function* batchesOf(first: number, count: number, length: number): Generator<number[]> {
  for (let done = 0; done < count; done += length)
    yield Array.from({ length: Math.min(length, count - done) }, (_, at) => first + done + at);
}
