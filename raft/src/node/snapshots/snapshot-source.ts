/**
 * Provides the snapshot that a leader sends: either saved for this one transfer, or pinned in the group's snapshot
 * storage.
 */
import { RheaError, type Disk } from "@rhea/common";
import type { PeerId } from "../../core/types.js";
import type { SavedSnapshot, SnapshotPosition } from "../../snapshot/api.js";
import { snapshotWriter } from "../../snapshot/snapshot-files.js";
import type { StateMachine } from "../api.js";
import type { ApplyBarrier } from "../apply.js";
import type { PinnedSnapshot, NodeSnapshots } from "../saved-snapshots/node-snapshots.js";
import type { SnapshotStaging } from "./snapshot-staging.js";

export interface SnapshotSource {
  readonly disk: Disk;
  readonly directory: string;
  readonly saved: SavedSnapshot;
  /** Removes or unpins the files, which stay unchanged until then. Call it exactly once, even after a failure. */
  close(): Promise<void>;
}

/**
 * Has the state machine save a snapshot into a staging directory of its own. Applying continues while that is
 * created, so the state and its position are captured together afterwards, when `schedule` begins the barrier.
 */
export async function saveForSending(
  staging: SnapshotStaging,
  stateMachine: StateMachine,
  schedule: (barrier: ApplyBarrier) => unknown,
): Promise<SnapshotSource> {
  const name = await staging.send();
  const directory = staging.filesOf(name);
  const save = async (position: SnapshotPosition): Promise<SavedSnapshot | undefined> =>
    stateMachine.onSnapshotSave?.(directory, snapshotWriter(staging.disk, directory, position));
  try {
    const saved = await new Promise<SavedSnapshot | undefined>((resolve, reject) =>
      schedule({
        begin: (position) => {
          const saving = save(position);
          resolve(saving);
          return saving;
        },
        cancel: () => reject(new RheaError("SHUTTING_DOWN", "the group has stopped applying")),
      }),
    );
    if (saved === undefined) throw new RheaError("INTERNAL", "the state machine saves no snapshots");
    return { disk: staging.disk, directory, saved, close: () => staging.remove(name) };
  } catch (error) {
    await staging.remove(name);
    throw error;
  }
}

/**
 * Pins the newest stored snapshot. Saves a new one first if the receiver is not in its membership, because the receiver
 * would reject it.
 */
export async function pinForSending(snapshots: NodeSnapshots, to: PeerId): Promise<SnapshotSource> {
  const isIn = ({ stored }: PinnedSnapshot): boolean => stored.saved.peers.some(({ peerId }) => peerId === to);
  let pinned = snapshots.pin();
  if (pinned === undefined || !isIn(pinned)) {
    pinned?.release();
    await snapshots.save();
    pinned = snapshots.pin();
  }
  if (pinned === undefined) throw new RheaError("NOT_FOUND", "no snapshot is stored yet");
  const { release } = pinned;
  const { directory, saved } = pinned.stored;
  return { disk: snapshots.disk, directory, saved, close: async () => release() };
}
