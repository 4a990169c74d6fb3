import type { KeyPolicyInit } from "@rhea/proto";

/** Values by key. `undefined` means that the key is absent, or is to be deleted. */
export type Values = ReadonlyMap<string, Buffer | undefined>;

export interface Transaction {
  readonly checks: Values;
  readonly writes: Values;
  /** The author of its versions, in printable ASCII. It lets the transaction write protected keys. */
  readonly applier?: string;
}

/** What history, rules and protection need from a store. `has` and `set` are those of `PolicyCalls`. */
export interface PolicyStore {
  /** The cluster's active level. */
  featureLevel(): Promise<number>;
  has(policy: KeyPolicyInit): Promise<boolean>;
  set(policy: KeyPolicyInit): Promise<void>;
  /** The keys under the prefix in order, from `start` on. It is not a snapshot. */
  scan(prefix: string, start?: Buffer): AsyncIterable<{ readonly key: Buffer; readonly value: Buffer }>;
}

export interface TransactionLimits {
  readonly keys: number;
  readonly bytes: number;
}

/** Where a RheaData's keys are stored: a cluster's native store, or one keyspace. */
export interface DataStore {
  readonly limits: TransactionLimits;
  /** A keyspace has none. */
  readonly policies?: PolicyStore;
  /** Linearizable for each key. May reject with BATCH_TOO_LARGE if the keys would not fit into one transaction. */
  read(keys: readonly string[]): Promise<Values>;
  /**
   * Writes atomically. Returns false, having written nothing, if a check fails. A keyspace retries after a lost
   * response, so false can also mean that the first attempt was applied: read and plan again.
   */
  commit(transaction: Transaction): Promise<boolean>;
  /** The bytes under a prefix, as quotas count them. A keyspace enforces its own quota, and lacks this. */
  usage?(prefix: string): Promise<number>;
  /** Resolves once no later change can be missed, with the keys that change. */
  watch(prefix: string, signal: AbortSignal): Promise<AsyncIterable<string>>;
  close(): Promise<void>;
}

/** How to reach a keyspace through etcd's API. */
export interface KeyspaceTarget {
  readonly name: string;
  /** HOST:PORT of the stores' etcd ports, tried in turn. */
  readonly addresses: readonly string[];
  /** Maps an address to the one to connect to. Certificates are checked against the former. */
  readonly dial?: ((address: string) => string) | undefined;
  /** As PEM. The certificate selects the keyspace and the user. */
  readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string } | undefined;
  /** `NAME:PASSWORD`, used if the keyspace has auth on and there is no certificate. */
  readonly user?: string | undefined;
  /** For each call. Default 5,000. */
  readonly timeoutMs?: number;
}
