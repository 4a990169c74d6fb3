/**
 * A peer that takes no part in its region: it has applied its own removal, or a message made it and nothing followed. It may have voted, and may be needed
 * for its vote, so it ends only when a quorum goes on without it.
 */
import { sleep, type Clock, type Scheduler } from "@rhea/common";
import type { Epoch } from "../format/descriptor.js";
import type { Membership } from "./proof.js";
import type { DoubtfulPeer } from "./removal-inquiry.js";

/** Who has left asks so soon: whoever can hear of the removal has by then. */
const FAREWELL_MS = 1_000;
/** Who was made by a message asks when nothing has followed for so long. */
const DOUBT_MS = 10_000;
const LONGEST_PAUSE_MS = 60_000;
/** Who has left ends so long after the last answer of a member that still has it: those that may need its vote are away for good. */
const LAST_FAREWELL_MS = 3_600_000;

/** What the other stores say of an idle peer. */
export interface Hearsay {
  readonly verdict: Membership;
  /** One of them at least has the peer in its membership, though it may prove nothing: it may need its vote. */
  readonly isListed: boolean;
}

export interface IdleWait {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Whether the peer takes no part still, and the store is open. */
  isIdle(): boolean;
  ask(): Promise<Hearsay>;
  /** Nobody knows a peer that has nothing: it waits on, and should keep nobody out. */
  onUnknown(): void;
}

/** Resolves to the epoch at which an idle peer may end, or to undefined when it takes part or has ended otherwise. */
export async function untilItMayEnd(peer: DoubtfulPeer, wait: IdleWait): Promise<Epoch | undefined> {
  let sinceMs = wait.clock.monotonicMs();
  for (let pauseMs = peer.hasLeft ? FAREWELL_MS : DOUBT_MS; ; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
    await sleep(wait.scheduler, pauseMs);
    if (!wait.isIdle()) return undefined;
    const { verdict, isListed } = await wait.ask();
    if (verdict.kind === "removed") return verdict.by.epoch;
    if (isListed) sinceMs = wait.clock.monotonicMs();
    if (verdict.kind === "member" || !wait.isIdle()) continue;
    if (!peer.hasLeft) wait.onUnknown();
    else if (wait.clock.monotonicMs() - sinceMs >= LAST_FAREWELL_MS) return peer.descriptor.epoch;
  }
}
