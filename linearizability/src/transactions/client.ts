/**
 * The calls that the transaction workload makes. They are declared here so that this package need not import the
 * client.
 */
import type { KeyRange } from "@rhea/common";
import type { Entry, MixClient } from "../mix/client.js";
import { comparisonOf, type Bytes, type Comparison } from "../models/register.js";

interface Builder {
  check(key: string, value: string | { readonly version: string | null } | undefined): Builder;
  checkRange(rangeToken: string): Builder;
  put(key: string, value: string): Builder;
  delete(key: string): Builder;
  get(key: string): Builder;
  commit(): Promise<{ readonly ok: boolean; readonly values?: readonly (Bytes | undefined)[] | undefined }>;
}

interface Snapshot {
  multiGet(keys: readonly string[]): Promise<(Bytes | undefined)[]>;
  iterator(options: { readonly bufSize: number }): AsyncIterable<Entry>;
  close(): Promise<void>;
}

export type ScanRange = KeyRange & { readonly limit?: number };

export interface Scanner<Range extends ScanRange = ScanRange> {
  scan(range: Range): Promise<readonly Entry[]>;
  reverseScan(range: Range): Promise<readonly Entry[]>;
}

interface Interactive extends Scanner {
  get(key: string): Promise<Bytes | undefined>;
  put(key: string, value: string): unknown;
}

export interface Cache {
  entries(): Entry[];
  close(): void;
}

export interface TransactionClient extends MixClient {
  atomic(): Builder;
  transaction<T>(callback: (tx: Interactive) => Promise<T>): Promise<T>;
  getEntry(key: string): Promise<{ readonly value: Bytes; readonly version: string } | undefined>;
  scanPage(
    options: KeyRange & { readonly forTransaction: true },
  ): Promise<{ readonly entries: readonly Entry[]; readonly rangeToken?: string }>;
  snapshot(range: KeyRange): Promise<Snapshot>;
  cache(options: KeyRange & { onChange(): void; onError(error: Error): void }): Promise<Cache>;
}

/** Undefined stands for an absent key. */
export type Values = readonly (string | undefined)[];

/** A conditional write of one key. If `update` equals `expect`, the key is only checked. */
export interface Update {
  readonly key: string;
  readonly expect: string | undefined;
  readonly update: string | undefined;
  /** If set, it is checked instead of `expect`. */
  readonly version?: string | null | undefined;
}

export const comparisonsOf = (updates: readonly Update[]): Comparison[] =>
  updates.map(({ key, expect, update }) => comparisonOf(key, expect, update));

/** Runs one transaction. Returns the values of `gets`, or undefined if a check failed. */
export async function commit(
  client: TransactionClient,
  updates: readonly Update[],
  gets: readonly string[],
): Promise<Values | undefined> {
  let txn = client.atomic();
  for (const { key, expect, update, version } of updates) {
    txn = txn.check(key, version === undefined ? expect : { version });
    if (update !== expect) txn = update === undefined ? txn.delete(key) : txn.put(key, update);
  }
  for (const key of gets) txn = txn.get(key);
  const { ok, values } = await txn.commit();
  return ok ? (values ?? []).map((value) => value?.toString()) : undefined;
}
