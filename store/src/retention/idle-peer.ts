/**
 * Decides when to destroy a peer that has applied its own removal, or that was created by a message and never got a
 * snapshot. Its vote may still be needed, so it waits for a quorum that no longer lists it. Only a removed peer may go
 * without one, after REMOVED_TIMEOUT_MS.
 */
import { sleep, backoffMs, type Clock, type Scheduler } from "@rhea/common";
import type { Epoch } from "../format/descriptor.js";
import type { Membership } from "./proof.js";
import type { SuspectPeer } from "./removal-check.js";

/** Delay before a removed peer's first check. Reachable members have applied the removal by then. */
const REMOVED_DELAY_MS = 1_000;
/** Delay before an uninitialized peer's first check. */
const UNINITIALIZED_DELAY_MS = 10_000;
const MAX_BACKOFF_MS = 60_000;
/** A removed peer is destroyed anyway this long after a member last listed it. */
const REMOVED_TIMEOUT_MS = 3_600_000;

/** What the other stores say of an idle peer. */
export interface MembershipReport {
  readonly membership: Membership;
  /** At least one store still lists the peer, and may need its vote. */
  readonly isListed: boolean;
}

export interface IdleWait {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Whether the peer is still inactive, and the store is open. */
  isIdle(): boolean;
  checkMembership(): Promise<MembershipReport>;
  /** Called if no quorum knows an uninitialized peer. It keeps waiting, but should release its range. */
  onUnknown(): void;
}

/**
 * Resolves to the epoch at which an idle peer may be destroyed, or to undefined when it participates in Raft or has
 * ended otherwise.
 */
export async function waitUntilDestroyable(peer: SuspectPeer, wait: IdleWait): Promise<Epoch | undefined> {
  let sinceMs = wait.clock.monotonicMs();
  const firstMs = peer.hasLeft ? REMOVED_DELAY_MS : UNINITIALIZED_DELAY_MS;
  for (let checks = 0; ; checks++) {
    await sleep(wait.scheduler, backoffMs({ firstMs, maxMs: MAX_BACKOFF_MS }, checks));
    if (!wait.isIdle()) return undefined;
    const { membership, isListed } = await wait.checkMembership();
    if (membership.kind === "removed") return membership.by.epoch;
    if (isListed) sinceMs = wait.clock.monotonicMs();
    if (membership.kind === "member" || !wait.isIdle()) continue;
    if (!peer.hasLeft) wait.onUnknown();
    else if (wait.clock.monotonicMs() - sinceMs >= REMOVED_TIMEOUT_MS) return peer.descriptor.epoch;
  }
}
