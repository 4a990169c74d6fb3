/**
 * Converts a RheaKeyspace's spec into the settings of its keyspace, for Kubernetes and local clusters. The spec must
 * have passed the CRD's schema, or its quantities and durations become NaN.
 */
import { parseDuration } from "@rhea/common";
import { clientSettingsOf, type KeyspaceSettingsInit } from "@rhea/proto";
import { quantityBytes, type RheaKeyspaceSpec } from "../api/index.js";
import { defined } from "../defined.js";

/**
 * What the spec leaves out stays as it is: a default would cut the quota or the history of a keyspace that is adopted.
 */
export function keyspaceSettings({ quota, history }: RheaKeyspaceSpec): { quotaBytes?: number; historyMs?: number } {
  return defined({
    quotaBytes: quota === undefined ? undefined : quantityBytes(quota),
    historyMs: history === undefined ? undefined : (parseDuration(history).value ?? Number.NaN),
  });
}

/** The request limits that the spec sets and the keyspace does not have yet. */
export function changedLimits(
  { maxRequestBytes, maxTxnOps }: RheaKeyspaceSpec,
  live: KeyspaceSettingsInit | null | undefined,
): KeyspaceSettingsInit {
  const current = clientSettingsOf(live);
  return defined({
    maxRequestBytes: maxRequestBytes === current.maxRequestBytes ? undefined : maxRequestBytes,
    maxTxnOps: maxTxnOps === current.maxTxnOps ? undefined : maxTxnOps,
  });
}

/** The token lifetime, if the spec sets one that the keyspace does not have yet. */
export function changedTokenTtl(
  { tokenTTL }: RheaKeyspaceSpec,
  live: KeyspaceSettingsInit | null | undefined,
): KeyspaceSettingsInit | undefined {
  if (tokenTTL === undefined) return undefined;
  const tokenTtlMs = parseDuration(tokenTTL).value ?? Number.NaN;
  return tokenTtlMs === (live?.tokenTtlMs ?? 0) ? undefined : { tokenTtlMs };
}
