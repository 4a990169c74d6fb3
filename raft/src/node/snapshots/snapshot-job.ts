import type { Message } from "../../core/types.js";
import type { GroupDescription } from "../api.js";
import type { Group } from "../group.js";
import type { SnapshotJob } from "./snapshot-sender.js";
import type { SnapshotStaging } from "./snapshot-staging.js";

/**
 * Turns the core's `snap` message into a job for `SnapshotSender`. The caller must ensure that `onDone` is called, or
 * replication to the peer stays paused.
 */
export function snapshotJob(
  group: Group,
  message: Message,
  description: GroupDescription | undefined,
  staging: SnapshotStaging,
): SnapshotJob {
  const { groupId, outgoingSnapshots } = group;
  const { to, term, snapshot } = message;
  const delivery = outgoingSnapshots.begin(to, term, snapshot?.metadata.index ?? 0);
  return {
    groupId,
    toStore: group.storeOf(to),
    message,
    description,
    delivery,
    open: () => group.persistence.open(staging, to),
    isWanted: () => outgoingSnapshots.isAwaited(delivery, group.core?.status()),
    onDone: (status) => group.onSnapshotSent(delivery, status),
  };
}
