/** The interface of a command in a keyspace's raft log. */
import type { KeyspaceCaller } from "@rhea/proto";
import type { Reply } from "../replies/reply.js";
import type { Work } from "../work.js";
import type { KeyspaceState } from "./keyspace-state.js";

export interface ApplyContext {
  readonly state: KeyspaceState;
  readonly request: Uint8Array;
  /** Null: the store itself, or an administrator of the cluster. */
  readonly caller: KeyspaceCaller | null;
  /** A password hash or random bytes. The proposer puts them in the log, so that all replicas use the same. */
  readonly secret: Uint8Array;
  /** The entry's timestamp on the group's replicated clock, in milliseconds. */
  readonly timestamp: number;
  /** The feature level that the entry names. */
  readonly featureLevel: number;
  /**
   * Receives the response, without its header. Set only on the proposing replica, so no state change may depend on it.
   */
  readonly reply: Reply | undefined;
  /** Waits for a prefetch. */
  readonly waitForRows: (loading: Promise<void>) => Work<void>;
}

/** Changes the state deterministically. If it throws an EtcdError, it has changed nothing except the NOSPACE alarm. */
export type Command = ((context: ApplyContext) => void) | ((context: ApplyContext) => Work<void>);
