/** What every command is applied with. */
import type { KeyspaceCaller } from "@rhea/proto";
import type { Reply } from "../replies/reply.js";
import type { Work } from "../work.js";
import type { KeyspaceState } from "./keyspace-state.js";

export interface Application {
  readonly state: KeyspaceState;
  readonly request: Uint8Array;
  /** Null: the store itself, or an administrator of the cluster. */
  readonly caller: KeyspaceCaller | null;
  readonly secret: Uint8Array;
  /** The group's time at its entry. */
  readonly stamp: number;
  /** For the response, without its header. Only where somebody waits: no change may depend on it. */
  readonly reply: Reply | undefined;
}

/** Changes the state, the same on every replica. One that throws an EtcdError has changed nothing but the alarm. */
export type Command = ((application: Application) => void) | ((application: Application) => Work<void>);
