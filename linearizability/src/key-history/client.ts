/**
 * The calls that the workload for history makes. They are declared here so that this package need not import the
 * client.
 */
import type { Bytes } from "../models/register.js";

interface Builder {
  get(key: string): Builder;
  put(key: string, value: string, options: { readonly ttlMs: number }): Builder;
  delete(key: string): Builder;
  commit(): Promise<{ readonly values?: readonly (Bytes | undefined)[] | undefined }>;
}

interface ListedVersion {
  readonly change: "put" | "delete" | "expire";
  readonly value: Bytes | undefined;
  readonly time: Date | undefined;
}

interface Prefix {
  readonly prefix: string;
}

export interface KeyHistoryClient {
  put(key: string, value: string, options?: { readonly ttlMs: number }): Promise<void>;
  delete(key: string): Promise<unknown>;
  deleteRange(range: Prefix): Promise<unknown>;
  atomic(): Builder;
  scanAt(at: Date, range: Prefix): AsyncIterable<{ readonly key: Bytes; readonly value: Bytes }>;
  scanHistory(range: Prefix): AsyncIterable<{ readonly key: Bytes; readonly versions: readonly ListedVersion[] }>;
}
