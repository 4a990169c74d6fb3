/**
 * A region's new leader reports at once, so that clients find it. Its followers have not answered by then, and count as
 * pending until its next report. A request planned in between would be refused for lack of a quorum, as when a script
 * removes a peer right after it has transferred the leadership.
 */
import { sleep, type Scheduler } from "@rhea/common";
import type { AddOperationRequest } from "@rhea/proto";
import type { Coordinator } from "./coordinator.js";

/** Several times the 250 ms between a store's reports, and less than the 3 s that a client allows for one attempt. */
const MAX_WAIT_MS = 2_000;
const POLL_MS = 50;

/** Waits while the request's region has a new leader and pending peers. PD may no longer lead when this resolves. */
export async function waitForNewLeader(
  coordinator: Coordinator,
  { regionId, kind, origin }: AddOperationRequest,
  scheduler: Scheduler,
): Promise<void> {
  // The operator asks again by itself, and pending peers never refuse a split.
  if (origin === "operator" || kind === "split") return;
  const { regions } = coordinator.cluster;
  const deadlineMs = (regions.get(regionId)?.steadySinceMs ?? 0) + MAX_WAIT_MS;
  while (coordinator.nowMs() < deadlineMs && (regions.get(regionId)?.pendingPeerIds.length ?? 0) > 0)
    await sleep(scheduler, POLL_MS);
}
