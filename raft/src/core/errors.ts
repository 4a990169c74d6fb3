import { RheaError } from "@rhea/common";

/** Why a proposal never entered the log. */
export type DropReason = "removed" | "transferring" | "noLeader" | "forwardingDisabled" | "uncommittedLimit";

const DROP_TEXT: Record<DropReason, string> = {
  removed: "this peer is no longer a member of its group: ask another peer",
  transferring: "a leadership transfer is in progress: retry when it has finished",
  noLeader: "no leader is known: retry later",
  forwardingDisabled: "this peer is not the leader and does not forward: ask the leader",
  uncommittedLimit: "the uncommitted entries reached their size limit: retry once some are committed",
};

/** Thrown by `propose*` when the proposal definitely did not enter the log here; it is safe to retry. */
export class ProposalDroppedError extends RheaError {
  /** Why the proposal did not enter the log. */
  readonly reason: DropReason;

  constructor(reason: DropReason) {
    super("PROPOSAL_DROPPED", `proposal dropped: ${DROP_TEXT[reason]}`);
    this.name = "ProposalDroppedError";
    this.reason = reason;
  }
}

/** Thrown by a `Storage` when asked for an index that only the snapshot holds. */
export class StorageCompactedError extends RheaError {
  constructor(index: number, firstIndex: number) {
    super("INTERNAL", `log index ${index} is compacted: the first index is ${firstIndex}; use the snapshot`);
    this.name = "StorageCompactedError";
  }
}

/** Thrown by a `Storage` when asked for an index beyond its last. */
export class StorageUnavailableError extends RheaError {
  constructor(index: number, lastIndex: number) {
    super("INTERNAL", `log index ${index} is not stored: the last index is ${lastIndex}`);
    this.name = "StorageUnavailableError";
  }
}

/** Thrown by `Storage.snapshot` while the snapshot is being built; the core asks again when it next needs one. */
export class SnapshotTemporarilyUnavailableError extends RheaError {
  constructor() {
    super("UNAVAILABLE", "the snapshot is being created: retry later");
    this.name = "SnapshotTemporarilyUnavailableError";
  }
}
