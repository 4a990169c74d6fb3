/** The keyspace settings that decide which etcd clients are admitted and how large their requests may be. */
import type { KeyspaceSettingsInit } from "../gen/rhea.js";
import { KEYSPACE_SETTINGS } from "./keyspaces.js";

/** Fills in the defaults, which stored settings omit. */
export function clientSettingsOf(settings: KeyspaceSettingsInit | null | undefined) {
  return {
    maxRequestBytes: settings?.maxRequestBytes ?? KEYSPACE_SETTINGS.maxRequestBytes.default,
    maxTxnOps: settings?.maxTxnOps ?? KEYSPACE_SETTINGS.maxTxnOps.default,
    passwordLogin: settings?.passwordLogin ?? false,
    clientNames: settings?.clientNames?.names ?? [],
  };
}
