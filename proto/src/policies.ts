/** What a RheaData's policy may hold, and what a client offers its appliers (docs/internals/history.md). */
import { KeyPolicy, type LostInterval, type KeyPolicyInit, type PolicyPart } from "../gen/rhea.js";
import { LIMITS } from "./limits.js";
import { toBytes } from "./to-bytes.js";

/** Each value is inclusive. Apply enforces the last four, so changing one of them needs a feature level. */
export const POLICY_LIMITS = {
  /** Encoded, without the schemas, which have a limit of their own. */
  bytes: 256 << 10,
  /** No RheaData declares more. */
  protectedKeys: 1_024,
  minVersions: 2,
  maxVersions: 100,
  minAgeMs: 1_000,
  maxAgeMs: LIMITS.ttlMs,
  /** The policies that cover one key. */
  overlapping: 16,
  /** A region's policies whose prefixes have the same first path segment, all of which it holds in memory. */
  groupBytes: 2 << 20,
  /** A key's earlier values together. The latest of them is kept whatever its size. */
  historyBytes: 1 << 20,
  /**
   * What one entry deletes in a range that has history. A larger deletion continues in further entries. `bytes` exceeds
   * any one value.
   */
  deletedAtOnce: { keys: 1_024, bytes: 7 << 20 },
} as const;

/** The keys under this prefix record which RheaData owns which keys. */
export const RECORD_PREFIX = ".rheadata/";

/**
 * The key of a RheaData's inventory, which also identifies its policy. The name must contain neither `@` nor `/`, which
 * holds for a Kubernetes name. A prefix may contain both, so the key is split at its last `@`.
 */
export function inventoryKey({ prefix, name }: Pick<KeyPolicy, "prefix" | "name">): string {
  return `${RECORD_PREFIX}${prefix}@${name}`;
}

/** Setting such a policy removes the one with its prefix and name. */
export function asksForNothing({ history, rules = [], protectedKeys = [] }: KeyPolicyInit): boolean {
  return !history && rules.length === 0 && protectedKeys.length === 0;
}

/** Why stores refuse this policy, if they do, apart from its rules' schemas. */
export function policyProblem(policy: KeyPolicyInit): string | undefined {
  const { prefix = "", name = "", history } = policy;
  const { minVersions, maxVersions, minAgeMs, maxAgeMs, bytes, protectedKeys } = POLICY_LIMITS;
  if (prefix === "" || !/^[^@/]{1,253}$/.test(name)) return "it needs a prefix, and a name without @ or /";
  const { versions = 0, maxAgeMs: ageMs = 0 } = history ?? {};
  if (history && (versions < minVersions || versions > maxVersions))
    return `it keeps ${versions} versions; ${minVersions} to ${maxVersions} are allowed`;
  if (history && (ageMs < minAgeMs || ageMs > maxAgeMs))
    return `it keeps versions for ${ageMs} ms; one second to ten years are allowed`;
  if ((policy.protectedKeys?.length ?? 0) > protectedKeys) return `it protects more than ${protectedKeys} keys`;
  const { length } = toBytes(KeyPolicy, { ...policy, rules: (policy.rules ?? []).map(({ keys = "" }) => ({ keys })) });
  return length > bytes ? `its patterns and protected keys take ${length} bytes; ${bytes} are allowed` : undefined;
}

/** The option of a transaction's `commit` that sets `Command.applier`. */
export const APPLIER = Symbol("applier");

/** The property under which a client has its {@link PolicyCalls}. */
export const POLICY_CALLS = Symbol("policy calls");

interface CallOptions {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** After a failure some regions may have changed, and the calls can be repeated. */
export interface PolicyCalls {
  /**
   * Whether all keys under its prefix have exactly this policy, or none if it asks for nothing. Needs a read grant for
   * the prefix.
   */
  has(policy: KeyPolicyInit, options?: CallOptions): Promise<boolean>;
  /** The policies that apply to each key, for previews. A key that the caller may not read has none. */
  of(keys: readonly Uint8Array[], options?: CallOptions): Promise<KeyPolicy[][]>;
  /** In force when it resolves. Needs write grants for the prefix and for the policy's {@link inventoryKey}. */
  set(policy: KeyPolicyInit, options?: CallOptions): Promise<void>;
  /**
   * Adds these parts where their policies are missing, whatever the regions' bounds. `gap` is the time whose changes
   * the data lacks. It passes fences.
   */
  restore(parts: readonly PolicyPart[], gap: LostInterval | undefined, options?: CallOptions): Promise<void>;
  /**
   * Writes the histories of keys, in Latin-1, except those for which a policy keeps history already. Each holds all its
   * versions, without an index.
   */
  restoreHistory(
    rows: readonly { readonly key: string; readonly value: Buffer; readonly ttlMs: number | undefined }[],
    options?: CallOptions,
  ): Promise<void>;
}

export function policyCallsOf(client: object): PolicyCalls {
  if (!(POLICY_CALLS in client)) throw new Error("policies need a client from createClient");
  return client[POLICY_CALLS] as PolicyCalls;
}
