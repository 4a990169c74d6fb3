/**
 * The checks and errors that the commands for a loading keyspace share. The checks run at apply, before a command
 * writes anything, so they may depend only on the request and on replicated state.
 */
import { KEYSPACE_LOAD_LIMITS, KeyspaceState as Phase, type ManageKeyspaceRequest } from "@rhea/proto";
import type { KeyValue } from "@rhea/proto/etcd";
import { CODE, EtcdError } from "../status.js";
import type { KeyspaceState } from "./keyspace-state.js";
import { ROW_OVERHEAD } from "./rows.js";

export const invalid = ({ name }: ManageKeyspaceRequest, why: string): EtcdError =>
  new EtcdError(CODE.invalidArgument, `keyspace ${name}: ${why}`);
export const refused = ({ name }: ManageKeyspaceRequest, why: string): EtcdError =>
  new EtcdError(CODE.failedPrecondition, `keyspace ${name}: ${why}`);

export function requireLoading({ record }: KeyspaceState, request: ManageKeyspaceRequest): void {
  if (record.state !== Phase.KEYSPACE_LOADING || record.id !== request.id)
    throw refused(request, "it is not being loaded");
}

export function isValidPut({ key, createRevision, modRevision, version }: KeyValue): boolean {
  const max = KEYSPACE_LOAD_LIMITS.revision;
  const hasRevisions = createRevision >= 1 && createRevision <= modRevision && modRevision < max;
  return key.length > 0 && hasRevisions && version >= 1 && version <= max;
}

/**
 * Throws unless these versions and the request's leases fit the quota. A key counts twice: in its row and in the index.
 */
export function requireRoom(state: KeyspaceState, request: ManageKeyspaceRequest, versions: readonly KeyValue[]): void {
  const growth = versions.reduce((sum, { key, value }) => sum + 2 * key.length + value.length + ROW_OVERHEAD, 0);
  if (state.bytes + growth + request.leases.length * ROW_OVERHEAD > state.quotaBytes)
    throw refused(request, `the data exceed its quota of ${state.quotaBytes} bytes: start again with a larger one`);
}
