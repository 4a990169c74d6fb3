/** The calls that the transaction workload makes. They are declared here so that this package need not import the client. */
import type { MixClient } from "../mix/client.js";
import type { Bytes } from "../models/register.js";

interface Builder {
  check(key: string, value: string | undefined): Builder;
  put(key: string, value: string): Builder;
  delete(key: string): Builder;
  get(key: string): Builder;
  commit(): Promise<{ readonly ok: boolean; readonly values?: readonly (Bytes | undefined)[] | undefined }>;
}

export interface TransactionClient extends MixClient {
  atomic(): Builder;
}

/** Undefined stands for an absent key. */
export type Values = readonly (string | undefined)[];

/** A conditional write of one key. If `update` equals `expect`, the key is only checked. */
export interface Update {
  readonly key: string;
  readonly expect: string | undefined;
  readonly update: string | undefined;
}

/** Runs one transaction. Returns the values of `gets`, or undefined if a check failed. */
export async function commit(
  client: TransactionClient,
  updates: readonly Update[],
  gets: readonly string[],
): Promise<Values | undefined> {
  let txn = client.atomic();
  for (const { key, expect, update } of updates) {
    txn = txn.check(key, expect);
    if (update !== expect) txn = update === undefined ? txn.delete(key) : txn.put(key, update);
  }
  for (const key of gets) txn = txn.get(key);
  const { ok, values } = await txn.commit();
  return ok ? (values ?? []).map((value) => value?.toString()) : undefined;
}
