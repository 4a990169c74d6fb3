/** Retained data on the real disk under virtual time, and what a crash would leave of them at each step. Tests only. */
import { cpSync, existsSync } from "node:fs";
import { nodeDisk } from "@rhea/common/env-node";
import type { RetainedData } from "../../retention/retained-data.js";
import type { FakeKv } from "../../testing/fake-kv.js";
import type { VirtualEnv } from "../../testing/virtual-env.js";

/** Lets virtual time and the real disk take turns until `promise` has ended. */
export async function over<T>(env: VirtualEnv, promise: Promise<T> | T): Promise<T> {
  const state = { isDone: false };
  const done = (): boolean => (state.isDone = true);
  Promise.resolve(promise).then(done, done);
  while (!state.isDone) {
    await env.time.settle();
    await nodeDisk.stat(".");
  }
  return promise;
}

/** Engine and files as they were after one write. */
export interface CrashState {
  readonly kv: FakeKv;
  readonly directory: string;
}

/** Copies the engine, and the directory if it is there, after each write from now on. */
export function freezeEachStep(kv: FakeKv, directory: string): readonly CrashState[] {
  const states: CrashState[] = [];
  const freeze = (): void => {
    const copy = `${directory}-${states.length}`;
    if (existsSync(directory)) cpSync(directory, copy, { recursive: true });
    states.push({ kv: kv.clone(), directory: copy });
  };
  const [write, clearRange] = [kv.write.bind(kv), kv.clearRange.bind(kv)];
  kv.write = async (batch) => {
    await write(batch);
    freeze();
  };
  kv.clearRange = async (start, end) => {
    await clearRange(start, end);
    freeze();
  };
  return states;
}

/** The rows of retained data as `key=value`. */
export async function keptRows(kept: Pick<RetainedData, "rows">, id: number): Promise<string[]> {
  const found: string[] = [];
  for await (const rows of kept.rows(id)) {
    for (const row of rows)
      found.push(`${row.key.toString()}=${row.kind === "value" ? row.value.toString() : row.kind}`);
  }
  return found;
}
