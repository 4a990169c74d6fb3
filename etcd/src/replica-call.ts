/** A call on its way from the store that has its connection to a replica, which is on that store or another. */
import type { KeyspaceCaller, RelayEnd } from "@rhea/proto";
import type { Call, Status } from "./call.js";
import { ERRORS } from "./status.js";

/** How it has ended there. */
export type Outcome = Readonly<RelayEnd>;

export interface ReplicaCall extends Pick<Call, "path" | "requiresLeader" | "write" | "hold"> {
  readonly keyspace: string;
  /** Null: the store itself, for an administrator. */
  readonly caller: KeyspaceCaller | null;
  /** In monotonic time. Infinity: none. */
  readonly deadlineMs: number;
  /** Another store has its connection. */
  readonly isRelayed?: true;
  /** For a call that shares its way with other keyspaces. False: wait for `onDrain`. */
  mayWrite?(): boolean;
  /** Called once, unless the call was cancelled. */
  end(outcome: Outcome): void;
}

export const SUCCESS: Status = { code: 0, message: "" };

export function outcomeOf(status: Status, leaderStoreId = 0): Outcome {
  const { code, message } = status;
  return {
    code,
    message,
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
