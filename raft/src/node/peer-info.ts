/** Members of a group, and what a message says of a group that its receiver may not have. */
import type { PeerId } from "../core/types.js";

/** A member of a group. Peer ids are never reused. */
export interface PeerInfo {
  /** Its id, above 0. In a request, 0 means the member on `storeId`, or a new one whose id the leader assigns. */
  readonly peerId: PeerId;
  /** The process that it is in. */
  readonly storeId: number;
  /** Whether it has a vote. */
  readonly role: "voter" | "learner";
  /**
   * Election priority, as in JRaft: -1 for none, 0 never campaigns, and higher values campaign sooner. Absent if it was
   * added without one.
   */
  readonly priority?: number;
  /**
   * `host:port` of its raft server as others reach it, where members know each other by it instead of by a directory of
   * stores.
   */
  readonly address?: string;
}

/** Epoch and range that initial messages of a group carry, so that the receiver can decide whether to create a peer. */
export interface GroupDescription {
  /** `confVer` rises with every membership change, and `version` with splits and merges. */
  readonly epoch: { readonly confVer: number; readonly version: number };
  /** Where its range begins, inclusive. */
  readonly startKey: Uint8Array;
  /** Where its range ends, exclusive. */
  readonly endKey: Uint8Array;
}

/** A message for a group that this host does not have. Only initial messages come here. */
export interface UnknownPeerMessage extends GroupDescription {
  /** The id of the group that the message is addressed to. */
  readonly groupId: number;
  /** Whom the message is for. */
  readonly toPeer: PeerId;
  /** Who sent it. */
  readonly fromPeer: PeerId;
  /** From which process. */
  readonly fromStore: number;
  /** The sender's term. */
  readonly term: number;
}
