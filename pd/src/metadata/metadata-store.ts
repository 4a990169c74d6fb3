/** The interface of the replicated key-value store that holds PD's metadata. */
import type { MemberGroup } from "../members/index.js";

/** One record. Keys are Latin-1 text. */
export interface MetadataEntry {
  readonly key: string;
  readonly value: Uint8Array;
}

/**
 * A linearizable store with one leader. Writes at a member that does not lead throw NOT_LEADER and change nothing.
 * Overlapping writes must be applied in call order, because `Records` and `GuestMetadata` wait only for the last one
 * when they close.
 */
export interface MetadataStore {
  /** Whether this member leads, as far as it knows. */
  readonly isLeader: boolean;
  /** Where the leader is believed to be, for redirects; empty if unknown. */
  readonly leaderAddress: string;
  /** The group of members that keep it. */
  readonly group: MemberGroup;
  /**
   * Resolves once an entry of this leader's own term is applied: local reads then see every committed write. It can
   * also succeed on a member that has just become a follower, so success alone does not prove leadership.
   */
  confirmLeadership(): Promise<void>;
  /** All records whose key begins with `prefix`, in order, from the applied state of this member. */
  scan(prefix: string): Promise<readonly MetadataEntry[]>;
  /** Writes all or nothing. Resolves when it is committed and applied. */
  put(entries: readonly MetadataEntry[]): Promise<void>;
  /** Removes all or nothing; absent ones are fine. */
  delete(keys: readonly string[]): Promise<void>;
  /** Writes if the present value is `expect` (undefined: absent). Returns whether it did. */
  compareAndPut(key: string, expect: Uint8Array | undefined, value: Uint8Array): Promise<boolean>;
  /** Records that all members support this feature level, permanently: entries may be written for it. */
  raiseFeatureLevel(level: number): Promise<void>;
  /** Calls back at once with the present state, then whenever leadership of this member begins or ends. Called once. */
  onLeadership(listener: (isLeader: boolean) => void): void;
  /** Transfers leadership to another member if one can take it; resolves when it is gone or after `timeoutMs`. */
  transferLeadership(timeoutMs: number): Promise<void>;
  close(): Promise<void>;
}
