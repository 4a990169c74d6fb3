/** Decides who may call Compact, which discards the history of all keys. */
import type { KeyspaceCaller } from "@rhea/proto";
import { ROOT } from "../state/auth-store.js";
import type { KeyspaceState } from "../state/keyspace-state.js";
import { NO_END } from "../state/span.js";
import { ERRORS } from "../status.js";
import type { Work } from "../work.js";
import type { CallContext } from "./call-context.js";

/**
 * Allows root, and a user who may write every stored key, such as a kube-apiserver that has the keyspace to itself.
 * Returns the caller to propose the command as. That is root in both cases, because stores of every version require
 * root when they apply it.
 */
export function* authorizeCompaction(context: CallContext, revision: number): Work<KeyspaceCaller | null> {
  const { caller } = context.outbox.call;
  const { state } = context.replica;
  if (caller === null || !state.record.isAuthEnabled) return caller;
  const authorizer = yield* context.begin();
  if (authorizer.isRoot) return caller;
  authorizer.requireUser();
  // Checked before the scan, so that a key created after it has no history to lose.
  if (revision > state.revision) throw ERRORS.futureRevision;
  yield* requireAllKeysWritable(state, authorizer.name);
  // Apply still checks the client's CA, but must not look for root among a shared CA's client names.
  return { ...caller, user: ROOT, token: "", hasSharedCa: false };
}

/** Looks for keys, live or deleted, in the gaps between the user's writable ranges. */
function* requireAllKeysWritable({ authStore, index }: KeyspaceState, name: string): Work<void> {
  const user = authStore.users.get(name);
  const writable = user === undefined ? [] : authStore.permissionsOf(user).writable;
  for (let gap = 0; gap <= writable.length; gap++) {
    const [keys] = index.slices(writable[gap - 1]?.end ?? "", writable[gap]?.start ?? NO_END);
    if (keys !== undefined) throw ERRORS.permissionDenied;
    yield;
  }
}
