/**
 * Every write command, on one key of 16 bytes and with a value of 100 where it has one. A list has one entry, which is
 * its worst case.
 */
import { randomBytes } from "node:crypto";
import { fileURLToPath } from "node:url";
import type { Lock, RheaClient } from "@rhea/client";
import { keyOf } from "./workload.js";

const VALUE_BYTES = 100;
const HOUR_MS = 3_600_000;

/** What the stores must have loaded. */
export const PROCEDURES = { paths: [fileURLToPath(new URL("put-procedure.mjs", import.meta.url))] };

/** Gives false if it did not do what is to be measured. */
type Call = (keyNumber: number) => Promise<unknown>;

/** It runs after `put`, so that each key has a known value. */
export interface WriteCommand {
  readonly name: string;
  readonly call: Call;
  /** Unmeasured setup for each key. */
  readonly before?: Call;
  readonly after?: Call;
  /** The fraction of the keys to use, for a slow command. Default 1. */
  readonly share?: number;
}

export function writeCommands(kv: RheaClient, keys: number): { put: WriteCommand; others: WriteCommand[] } {
  const each = <T>(make: (keyNumber: number) => T) => {
    const made = Array.from({ length: keys }, (_, i) => make(i));
    return (keyNumber: number) => made[keyNumber] as T;
  };
  const key = each(keyOf);
  const [old, value] = [each(() => randomBytes(VALUE_BYTES)), each(() => randomBytes(VALUE_BYTES))];
  const text = each(() => randomBytes(VALUE_BYTES / 2).toString("hex"));
  const acquirer = each<Lock>((i) => kv.lock(key(i), { leaseMs: HOUR_MS }));
  const lock: Call = (i) => acquirer(i).tryLock();
  const unlock: Call = (i) => acquirer(i).unlock();
  const remove: Call = (i) => kv.delete(key(i));
  return {
    put: { name: "put", call: (i) => kv.put(key(i), old(i)) },
    others: [
      { name: "put-with-ttl", call: (i) => kv.put(key(i), value(i), { ttlMs: HOUR_MS }) },
      {
        name: "putIfAbsent",
        before: remove,
        call: async (i) => (await kv.putIfAbsent(key(i), value(i))) === undefined,
      },
      { name: "getAndPut", call: (i) => kv.getAndPut(key(i), value(i)) },
      { name: "compareAndPut", call: (i) => kv.compareAndPut(key(i), old(i), value(i)) },
      { name: "merge", call: (i) => kv.merge(key(i), value(i)) },
      { name: "delete", call: remove },
      { name: "putAll", call: (i) => kv.putAll([{ key: key(i), value: value(i) }]) },
      {
        name: "compareAndPutAll",
        call: (i) => kv.compareAndPutAll([{ key: key(i), expect: old(i), update: value(i) }]),
      },
      { name: "deleteAll", call: (i) => kv.deleteAll([key(i)]) },
      { name: "deleteRange", share: 1 / 32, call: (i) => kv.deleteRange(key(i), `${key(i)}\0`) },
      { name: "execute", call: (i) => kv.execute({ name: "put", version: 1, keys: [key(i)], args: text(i) }) },
      { name: "getSequence", call: (i) => kv.getSequence(key(i)) },
      { name: "resetSequence", call: (i) => kv.resetSequence(key(i)) },
      { name: "lock", call: lock, after: unlock },
      { name: "unlock", before: lock, call: unlock },
    ],
  };
}
