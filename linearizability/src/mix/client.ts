/**
 * The subset of Rhea's client that the random workload (`Mix`) calls. It is declared here so that this package need not
 * import the client.
 */
import type { KeyRange } from "@rhea/common";
import type { Bytes, ReadOptions, RegisterCalls, WriteOptions } from "../models/register.js";

export interface Entry {
  readonly key: Bytes;
  readonly value: Bytes;
}

export interface Range extends KeyRange, ReadOptions {
  readonly limit?: number;
}

export interface Owner {
  readonly context: Bytes;
  readonly fencingToken: number;
}

interface Acquirer {
  readonly isHeld: boolean;
  readonly fencingToken: number;
  readonly owner: Owner | undefined;
  tryLock(options: { readonly context: string; readonly timeoutMs: number }): Promise<boolean>;
  unlock(): Promise<void>;
  readOwner(): Promise<Owner | undefined>;
}

export interface MixClient extends RegisterCalls {
  multiGet(keys: readonly string[], options: ReadOptions): Promise<(Bytes | undefined)[]>;
  scan(range: Range): Promise<Entry[]>;
  reverseScan(range: Range): Promise<Entry[]>;
  iterator(range: Range & { readonly bufSize: number }): AsyncIterable<Entry>;
  putAll(entries: readonly { readonly key: string; readonly value: string }[], options: WriteOptions): Promise<void>;
  execute(call: { name: string; version: number; keys: readonly string[]; args: string }): Promise<string | undefined>;
  invoke(call: { name: string; key: string; args: string }): Promise<void>;
  deleteAll(keys: readonly string[]): Promise<void>;
  deleteRange(start: string, end: string): Promise<void>;
  getSequence(key: string, step: number): Promise<{ readonly start: number }>;
  getLatestSequence(key: string, options?: ReadOptions): Promise<number>;
  resetSequence(key: string): Promise<void>;
  lock(key: string, options: { readonly leaseMs: number; readonly watchdog: boolean }): Acquirer;
}
