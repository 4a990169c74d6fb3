/** Chooses targets for leader transfers, and moves leaders off a process that is stopping or unfit to lead. */
import { sleep, type Clock, type Scheduler } from "@rhea/common";
import type { RawNode } from "../../core/index.js";
import type { PeerId } from "../../core/types.js";
import type { NodeStatus, PeerStatus, RaftNode } from "../api.js";

/**
 * Picks a transfer target among the recently active, electable voters. Prefers enough disk space, then the highest
 * match index, then the highest priority. Undefined if there is none.
 */
export function pickSuccessor(
  status: NodeStatus,
  activeWithinMs: number,
  among: (peer: PeerStatus) => boolean = () => true,
): PeerId | undefined {
  const eligible = status.progress.filter(
    (peer) => mayTakeOver(status, peer, activeWithinMs) && peer.state === "replicate" && among(peer),
  );
  eligible.sort(
    (a, b) => Number(b.hasSpace) - Number(a.hasSpace) || b.match - a.match || (b.priority ?? -1) - (a.priority ?? -1),
  );
  return eligible[0]?.peerId;
}

/** Whether a peer could lead in this one's place, now or when it has caught up. */
function mayTakeOver({ peerId: self }: NodeStatus, peer: PeerStatus, activeWithinMs: number): boolean {
  const { peerId, role, priority, takesLeadership, lastActiveMs } = peer;
  return peerId !== self && role === "voter" && priority !== 0 && takesLeadership && lastActiveMs <= activeWithinMs;
}

/** The view of a group that a transfer needs. */
interface LeaderGroup {
  readonly core: RawNode | undefined;
  readonly knownIsLeader: boolean;
  status(): NodeStatus;
  /** Unquiesces the group and schedules a Ready cycle. */
  wake(): void;
}

/**
 * Starts a transfer to the best voter that satisfies `among`. Does nothing if there is none, or a transfer is in
 * progress.
 */
export function tryTransferLeadership(
  group: LeaderGroup,
  activeWithinMs: number,
  among: (peer: PeerStatus, core: RawNode) => boolean,
): void {
  const { core } = group;
  if (core === undefined || !group.knownIsLeader) return;
  const status = group.status();
  if (status.state !== "leader") return;
  const successor = pickSuccessor(status, activeWithinMs, (peer) => among(peer, core));
  if (successor === undefined) return;
  group.wake();
  core.transferLeader(successor);
}

export interface DrainOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly timeoutMs: number;
  /** Between attempts. */
  readonly stepMs: number;
  /** A voter that is silent for longer is no target. */
  readonly activeWithinMs: number;
  readonly nodes: () => Iterable<RaftNode>;
}

/** Moves all leaderships; resolves when none is left that another voter could take, or at the timeout. */
export async function drainLeaders(options: DrainOptions): Promise<void> {
  const { clock, scheduler, timeoutMs, stepMs, activeWithinMs, nodes } = options;
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const transferring = new Set<number>();
  for (;;) {
    let remaining = 0;
    for (const node of nodes()) {
      if (!node.isLeader) continue;
      const status = node.status();
      if (!status.progress.some((peer) => mayTakeOver(status, peer, activeWithinMs))) continue;
      remaining++;
      const successor = transferring.has(node.groupId) ? undefined : pickSuccessor(status, activeWithinMs);
      if (successor === undefined) continue;
      transferring.add(node.groupId);
      const allowRetry = (): void => {
        transferring.delete(node.groupId);
      };
      node.transferLeadershipTo(successor).then(allowRetry, allowRetry);
    }
    if (remaining === 0 || clock.monotonicMs() >= deadlineMs) return;
    await sleep(scheduler, stepMs);
  }
}
