/** A call as a replica receives it from the store that holds the client's connection. Both may be the same store. */
import type { KeyspaceCaller, RelayEnd } from "@rhea/proto";
import type { Call, Status } from "./call.js";
import { ERRORS } from "./status.js";

/** The call's final status at the replica, with routing hints. */
export type Outcome = Readonly<RelayEnd>;

export interface ReplicaCall extends Pick<Call, "path" | "requiresLeader" | "write" | "hold"> {
  readonly keyspace: string;
  /** Null: the store itself, for an administrator. */
  readonly caller: KeyspaceCaller | null;
  /** In monotonic time. Infinity: none. */
  readonly deadlineMs: number;
  /** Set if the client is connected to another store, which forwarded the call. */
  readonly isRelayed?: true;
  /** Backpressure of the relay stream, which keyspaces share. If it returns false, wait for `onDrain`. */
  mayWrite?(): boolean;
  /** Called once, unless the call was cancelled. */
  end(outcome: Outcome): void;
}

export const SUCCESS: Status = { code: 0, message: "" };

/**
 * Errors are compared by identity, so pass the constant from `ERRORS`, not a copy. `misdirected` promises that the call
 * had no effect, and lets the router resend even a write. `leaderStoreId` is 0 if unknown.
 */
export function outcomeOf(status: Status, leaderStoreId = 0): Outcome {
  const { code, message, kind = "" } = status;
  return {
    code,
    message,
    kind,
    leaderStoreId,
    isMisdirected: status === ERRORS.misdirected,
    isAbsent: status === ERRORS.absent,
  };
}

/** For a call that has ended at once. */
export const NOOP_LISTENER = {
  onMessage: (): void => undefined,
  onEnd: (): void => undefined,
  onDrain: (): void => undefined,
  onCancel: (): void => undefined,
} as const;
