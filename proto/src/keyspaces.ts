/** Names, key ranges and limits of keyspaces (virtual etcd clusters), shared by stores, PD and clients. */

/** Latin-1. Keyspace rows have their own engine namespace, so native keys with this prefix do not collide with them. */
const PREFIX = "\xff\xffetcd/";
const NAME = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;

/** The range in which the regions of all keyspaces lie. */
export const ALL_KEYSPACES = { start: PREFIX, end: `${PREFIX.slice(0, -1)}0` } as const;

/** The keyspace that is served without TLS unless a connection names another. It is created at its first use. */
export const DEFAULT_KEYSPACE = "default";

/**
 * Inclusive bounds and defaults of a keyspace's settings. Replicas fill in the defaults at apply, and stored settings
 * omit some of them, so changing a default requires a new feature level.
 */
export const KEYSPACE_SETTINGS = {
  quotaBytes: { min: 2 ** 20, max: 16 * 2 ** 30, default: 2 * 2 ** 30 },
  historyMs: { min: 0, max: 3_650 * 86_400_000, default: 3_600_000 },
  progressMs: { min: 100, max: 3_600_000, default: 600_000 },
  maxRequestBytes: { min: 2 ** 10, max: 10 * 2 ** 20, default: 1.5 * 2 ** 20 },
  maxTxnOps: { min: 1, max: 4_096, default: 128 },
  tokenTtlMs: { min: 0, max: 3_650 * 86_400_000, default: 0 },
} as const;

/** The most rows per load call, and the highest loadable revision, which leaves headroom below 2^53. */
export const KEYSPACE_LOAD_LIMITS = { rows: 1_024, revision: 2 ** 52 } as const;

/** Why a text cannot name a keyspace; undefined if it can. */
export function keyspaceNameProblem(name: string): string | undefined {
  if (NAME.test(name)) return undefined;
  return `${JSON.stringify(name.slice(0, 80))} cannot name a keyspace: use 1 to 63 lower-case letters, digits and inner hyphens`;
}

/**
 * The exact key range of a keyspace's region. The ranges of two keyspaces are never adjacent. Stored regions and
 * backups are matched to keyspaces by this range, so it must never change.
 */
export function keyspaceRange(name: string): { readonly start: string; readonly end: string } {
  return { start: `${PREFIX}${name}/`, end: `${PREFIX}${name}0` };
}

/** The inverse of `keyspaceRange`; undefined for any other range. The keyspace need not exist. */
export function keyspaceAt(start: string, end: string): string | undefined {
  if (!start.startsWith(PREFIX)) return undefined;
  const name = start.slice(PREFIX.length, -1);
  const range = keyspaceRange(name);
  return NAME.test(name) && range.start === start && range.end === end ? name : undefined;
}

/** The name of the keyspace in whose range `key` is known to lie. */
export function keyspaceOfKey(key: string): string {
  return key.slice(PREFIX.length, key.indexOf("/", PREFIX.length));
}
