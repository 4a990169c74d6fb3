/** Adapts a region to the raft host's `StateMachine` interface: apply, membership changes, leadership and snapshots. */
import { InvariantError, RheaError } from "@rhea/common";
import { PeerRole } from "@rhea/proto";
import type { CommittedConfChange, CommittedEntry, ConfState, PeerInfo, StateMachine } from "@rhea/raft";
import { FORCED_CONF_VERSIONS } from "../format/descriptor.js";
import { applyEntries } from "./apply/apply.js";
import { NO_CHANGE, finishEntry } from "./apply/outcome.js";
import { notLeaderError, peerError } from "./epoch-errors.js";
import type { Region } from "./region.js";
import { ProposedEntry } from "./reply-sink.js";
import { loadSnapshot } from "./snapshot-load.js";
import { saveSnapshot } from "./snapshot-save.js";

const BULK_BYTES = 4 << 10;

/** Makes the state machine of a region. All calls come from the host, on the event loop, never re-entrantly. */
export function createRegionMachine(region: Region): StateMachine {
  const { context } = region;
  return {
    appliesUnstable: true, // the overlay waits for the log
    onApply: (entries) => applyWhenWritable(region, entries),
    onConfChange: (change) => validateConfChange(region, change),
    onConfigurationCommitted: (confState, peers, index) => takeConfiguration(region, confState, peers, index),
    onDropped: (proposed, error) => failDropped(region, proposed, error),
    onLeaderStart: (term) => {
      region.leaderId = region.peerId;
      region.membersSinceMs = context.env.clock.monotonicMs();
      context.onLeadership(region, true, term);
    },
    onLeaderStop: () => {
      if (region.leaderId === region.peerId) region.leaderId = 0;
      region.failPending(notLeaderError(region));
      context.onLeadership(region, false, region.node?.term ?? 0);
    },
    onLeaderChange: (leader) => {
      region.leaderId = leader;
      context.onChanged(region);
    },
    onSnapshotSave: (directory) => saveSnapshot(region, directory),
    onSnapshotLoad: (files, snapshot) => loadSnapshot(region, files, snapshot),
    durableIndex: () => region.durableIndex,
    onError: (error) => region.reportFault(error),
    onShutdown: () =>
      region.failPending(new RheaError("SHUTTING_DOWN", `region ${region.regionId}: its peer is stopping`)),
  };
}

/**
 * Another store's throttle does not see that this engine is behind. A follower's bulk writes therefore wait in the log,
 * or they would fill the buffer, and the regions that this store leads would refuse every write.
 */
function applyWhenWritable(region: Region, entries: readonly CommittedEntry[]): void | Promise<void> {
  const { overlay } = region.context;
  const apply = (): void | Promise<void> => overlay.whenWritable(() => applyEntries(region, entries));
  const mustWait =
    overlay.isBehind && !region.isLeader && entries.reduce((sum, { data }) => sum + data.length, 0) > BULK_BYTES;
  return mustWait ? overlay.flush().then(apply) : apply();
}

/**
 * Validates a committed membership change, identically on every replica: peer ids are unique, a store has one peer per
 * region, and membership is fixed during a merge. A rejected change is applied as a no-op.
 */
function validateConfChange(region: Region, change: CommittedConfChange): boolean {
  // A source that was taken over applies nothing in the moments until its group ends.
  if (region.state === "destroyed") return false;
  const { peers } = region.descriptor;
  const isValid =
    change.isForced ||
    change.changes.every(({ action, peer }) => {
      if (region.mergeState !== undefined) return false;
      const present = peers.find(({ peerId }) => peerId === peer.peerId);
      if (action === "remove") return present !== undefined && peers.length > 1;
      if (present !== undefined) return present.storeId === peer.storeId;
      return !peers.some(({ storeId }) => storeId === peer.storeId);
    });
  if (!isValid) void finishEntry(region, { index: change.index, term: change.term }, NO_CHANGE);
  else pending.set(region, change);
  return isValid;
}

/** The change that `onConfChange` has accepted, kept for the `onConfigurationCommitted` call that follows it. */
const pending = new WeakMap<Region, CommittedConfChange>();

function takeConfiguration(region: Region, confState: ConfState, peers: readonly PeerInfo[], index: number): void {
  if (index <= region.appliedIndex) return; // a start or an installed snapshot: the records have it
  if (region.state === "destroyed") return;
  const change = pending.get(region);
  if (change === undefined)
    throw new InvariantError(`region ${region.regionId}: a configuration at ${index} was never validated`);
  pending.delete(region);
  const { descriptor } = region;
  const { version } = descriptor.epoch;
  const confVer = descriptor.epoch.confVer + (change.isForced ? FORCED_CONF_VERSIONS : 1);
  const members = peers.map(({ peerId, storeId }) => ({ peerId, storeId, role: roleOf(confState, peerId) }));
  // A split assigns the child's peer IDs by position, so all replicas must list the peers in the same order.
  members.sort((a, b) => a.peerId - b.peerId);
  void finishEntry(
    region,
    { index, term: change.term },
    {
      change: (state) => state.setDescriptor({ ...descriptor, epoch: { confVer, version }, peers: members }, confState),
      respond: () => {
        region.membersSinceMs = region.context.env.clock.monotonicMs();
        region.context.onChanged(region);
        if (!members.some(({ peerId }) => peerId === region.peerId)) region.context.destroyRemoved(region);
      },
    },
  );
}

function roleOf(confState: ConfState, peerId: number): PeerRole {
  const isVoter = confState.voters.includes(peerId);
  const wasVoter = confState.votersOutgoing.includes(peerId);
  if (confState.votersOutgoing.length === 0) return isVoter ? PeerRole.VOTER : PeerRole.LEARNER;
  if (isVoter) return wasVoter ? PeerRole.VOTER : PeerRole.INCOMING_VOTER;
  return wasVoter ? PeerRole.DEMOTING_VOTER : PeerRole.LEARNER;
}

function failDropped(region: Region, proposed: unknown, error: RheaError): void {
  if (!(proposed instanceof ProposedEntry)) return;
  region.proposals.settle(proposed);
  const response = peerError(region, error);
  for (const { id, sink } of proposed.pending) sink.error(id, response);
}
