import { RheaError } from "@rhea/common";
import type { RaftEvent } from "./events.js";
import { NO_LIMIT, type PeerId, type ReadOnlyOption, type SharedLoad, type Storage } from "./types.js";

/** The priority of a peer that ignores priorities when it campaigns. */
export const NO_PRIORITY = -1;

/** Configures one peer of one group. */
export interface RaftConfig {
  /**
   * This peer's id: a whole number above 0, unique within the group. Never restart an id on storage that has lost data:
   * the peer would forget votes and entries that others rely on. Remove it from the group and add a peer with a new id
   * instead.
   */
  readonly id: PeerId;
  /**
   * The election timeout, in calls of `RawNode.tick`. Required, and must exceed `heartbeatTick`; ten times as much is
   * usual. A voter that hears nothing from a leader campaigns after a random number of ticks in [electionTick, 2 *
   * electionTick).
   *
   * It is also the interval of the quorum check (`checkQuorum`), the time limit of a leadership transfer, and the basis
   * of the read lease (`readOnlyOption`).
   */
  readonly electionTick: number;
  /**
   * The number of ticks between a leader's heartbeats. Required, at least 1. Besides holding off elections, heartbeats
   * restart replication to a follower after lost appends.
   */
  readonly heartbeatTick: number;
  /**
   * Read access to the stored log, hard state and membership. The core reads it synchronously and never writes to it.
   *
   * The host does the writing. Without `asyncStorageWrites` it must, for each `Ready`, store the entries, hard state
   * and snapshot (durably if `mustSync`), then send the messages, then apply the committed entries, then call
   * `advance()`. Sending first is unsafe: after a crash the peer could vote twice in a term or lose entries that it has
   * acknowledged.
   */
  readonly storage: Storage;
  /**
   * The last index that the state machine has already applied; set it on restart. Only later entries are handed out.
   * Default 0: every committed entry from `storage.firstIndex()` on is handed out again.
   *
   * Any other value must lie between `storage.firstIndex() - 1` and the stored commit index, or the constructor throws
   * an InvariantError. The membership from `storage.initialState()` must reflect every change up to this index, because
   * the core will not hand those changes out again.
   */
  readonly applied?: number;
  /**
   * Lets the host store and apply in the background while the core keeps running. Default false. When true,
   * `Ready.messages` includes `storageAppend` messages for LOCAL_APPEND_THREAD and `storageApply` messages for
   * LOCAL_APPLY_THREAD, and `advance()` throws. Messages to other peers may be sent at once.
   *
   * The host must process each thread's messages in order and drop none. It may deliver the `responses` of a
   * `storageAppend` only once that write and all earlier ones are durable, even if the message itself has nothing to
   * write: they include votes and append acknowledgements. It delivers those of a `storageApply` once the entries are
   * applied. In this mode an entry is handed out to be applied only after it is stored locally, unless `applyUnstable`
   * is set.
   */
  readonly asyncStorageWrites?: boolean;
  /**
   * The most entry bytes in one append message, as counted by `entrySize`. An entry larger than the limit is still
   * sent, alone, so 0 means one entry per message. Default: no limit, so a lagging follower may be sent its whole
   * backlog in one message. It is also the default of `maxCommittedSizePerReady` and the minimum of `maxInflightBytes`.
   */
  readonly maxSizePerMsg?: number;
  /**
   * The most bytes of committed entries, as counted by `entrySize`, that may be handed out and not yet applied. Despite
   * the name, it spans all outstanding `Ready`s: at the limit the core hands out nothing more until the host reports
   * entries as applied. Each batch holds at least one entry, so a large entry can exceed the limit. Default (or 0):
   * `maxSizePerMsg`.
   */
  readonly maxCommittedSizePerReady?: number;
  /**
   * The most payload bytes that a leader may have appended in its term and not yet applied. It keeps the log from
   * growing without bound when there is no quorum. A proposal that would exceed it is dropped (`uncommittedLimit`),
   * unless it is empty or nothing is outstanding. Default (or 0): no limit.
   */
  readonly maxUncommittedEntriesSize?: number;
  /**
   * The most unacknowledged append messages with entries that a leader streams to one follower; at least 1.
   * Default 256. At this limit or at `maxInflightBytes`, whichever comes first, the leader holds back further entries
   * until the follower acknowledges some. Size it so that the transport can buffer a full window.
   */
  readonly maxInflightMsgs?: number;
  /**
   * The payload bytes in flight to one follower at which the leader stops sending entries; the last message may
   * overshoot. It caps throughput to that follower at about this many bytes per round trip. Default (or 0): no limit. A
   * limit must be at least `maxSizePerMsg`, so setting one means setting `maxSizePerMsg` too.
   */
  readonly maxInflightBytes?: number;
  /**
   * Returns the counter of bytes in flight to the process that hosts peer `id`. Return the same object to every group
   * with a peer in that process; the core keeps it up to date. Each group's `maxInflightBytes` shrinks by a quarter of
   * what the other groups have in flight, so this is useful only together with that limit. Default: each group has a
   * window of its own.
   *
   * The host must call `RawNode.close` on a peer that it discards, or that peer's bytes stay in the counter forever.
   */
  readonly loadOf?: ((id: PeerId) => SharedLoad) | undefined;
  /**
   * Makes a leader step down if it has not heard from a quorum between two checks, `electionTick` ticks apart. It also
   * makes a peer ignore vote and pre-vote requests for a higher term within `electionTick` ticks of hearing from its
   * leader, unless they come from a leadership transfer. Required for lease reads. Default false: an isolated leader
   * keeps its role until it sees a higher term.
   */
  readonly checkQuorum?: boolean;
  /**
   * Makes a peer ask whether it could win before it raises its term (thesis 9.6), so that a peer returning from a
   * partition does not depose a healthy leader. Use it with `checkQuorum`, which makes peers with a live leader ignore
   * the request. A leadership transfer skips the pre-vote. Default false. See also `commitWithPreVote`.
   */
  readonly preVote?: boolean;
  /**
   * How a leader confirms that it still leads before it answers `RawNode.readIndex`. Either way, the host must apply up
   * to the returned index before it serves the read. Default "safe": a quorum must answer a heartbeat sent after the
   * read arrived, which does not depend on clocks.
   *
   * "leaseBased" skips that round trip for a little less than an election timeout after a heartbeat that a quorum
   * answered, and otherwise falls back to "safe". It requires `checkQuorum`, and reads can be stale unless all of these
   * hold:
   * - Every peer of the group has the same `readOnlyOption` and `electionTick`, and their tick rates differ by at most
   *   a tenth.
   * - The host calls `RawNode.voidLease` before the next read whenever a tick is more than half a tick late.
   * - The host does not call `RawNode.campaign` while another peer may hold a lease.
   */
  readonly readOnlyOption?: ReadOnlyOption;
  /**
   * Makes a leader answer a follower's ReadIndex request without a heartbeat round if the two of them are a quorum, as
   * among three voters. This does not depend on clocks: the follower drops the response if it has reached a higher
   * term. Only the leader needs it. Default false.
   */
  readonly countReaderInQuorum?: boolean;
  /**
   * With `asyncStorageWrites`, hands out committed entries before this peer's own storage has them (thesis 10.2.1): up
   * to 1,024 entries or 1 MiB, and never a membership change. The host must not persist their effects before the
   * entries themselves, or a crash leaves it with an applied index beyond its log. Default false.
   */
  readonly applyUnstable?: boolean;
  /**
   * This peer's election priority, a whole number; an entry for this peer in `RawNode.setPriorities` overrides it.
   * Default -1: priorities are ignored. With 0 the peer never campaigns on a timeout. Above 0 it campaigns on a timeout
   * only if no voter is known to have a higher priority; that bar drops with every second timeout that passes without a
   * leader.
   *
   * Priorities do not affect how a peer votes, and a leadership transfer and `RawNode.campaign` bypass them.
   */
  readonly priority?: number;
  /**
   * Makes a follower drop proposals (`forwardingDisabled`) instead of forwarding them to the leader. Reads and transfer
   * requests are still forwarded. Default false: `RawNode.propose` on a follower returns 0, and the proposal may then
   * be lost without notice.
   */
  readonly disableProposalForwarding?: boolean;
  /**
   * Turns off the leader's checks on a proposed membership change: that no earlier change may still be unapplied, and
   * that the change fits the membership in effect. Default false: the leader appends an empty entry in place of a
   * change that fails them.
   *
   * Dangerous: the host must then enforce both rules itself. Overlapping changes can produce quorums that do not
   * intersect, and a committed change that does not fit makes `RawNode.applyConfChange` throw on every peer that
   * applies it.
   */
  readonly disableConfChangeValidation?: boolean;
  /**
   * Sends the commit index with each pre-vote request, as raft-rs does, so that a peer without a leader can learn of
   * commits that it missed. Without it, two of three voters may never elect a leader if the one with the longer log
   * does not know that the other's promotion is committed. Has no effect without `preVote`; only the sender needs it.
   * Default false.
   */
  readonly commitWithPreVote?: boolean;
  /**
   * Makes a leader step down when it applies a change that removes it or demotes it to a learner. Default false: it
   * keeps sending heartbeats, which hold off an election until the host stops it or transfers leadership. A removed
   * leader drops all proposals in the meantime.
   */
  readonly stepDownOnRemoval?: boolean;
  /**
   * Returns a uniformly distributed integer in [0, n). It spreads election timeouts and is the core's only source of
   * randomness, so a seeded generator makes a run repeatable. Peers that draw the same sequence can split the vote
   * again and again.
   */
  readonly random: (n: number) => number;
  /**
   * Receives the events that the core reports in place of logging; `raftEventLevel` gives the level of each. It is
   * called synchronously in the middle of a step, so it must not throw or call back into the core. Default: no events.
   */
  readonly onEvent?: (event: RaftEvent) => void;
}

/** A configuration with all defaults filled in. */
export type ResolvedRaftConfig = Required<Omit<RaftConfig, "onEvent" | "loadOf">> & Pick<RaftConfig, "loadOf">;

/**
 * Checks a configuration and fills in the defaults.
 * @throws RheaError INVALID_CONFIG naming the option and its value.
 */
export function resolveRaftConfig(config: RaftConfig): ResolvedRaftConfig {
  const { id, electionTick, heartbeatTick, storage, random } = config;
  const maxSizePerMsg = config.maxSizePerMsg ?? NO_LIMIT;
  const resolved: ResolvedRaftConfig = {
    id,
    electionTick,
    heartbeatTick,
    storage,
    random,
    applied: config.applied ?? 0,
    asyncStorageWrites: config.asyncStorageWrites ?? false,
    maxSizePerMsg,
    // At least 1, so that a limit of "one entry at a time" lets one entry through.
    maxCommittedSizePerReady: Math.max(1, orElse(config.maxCommittedSizePerReady, maxSizePerMsg)),
    maxUncommittedEntriesSize: orElse(config.maxUncommittedEntriesSize, NO_LIMIT),
    maxInflightMsgs: config.maxInflightMsgs ?? 256,
    maxInflightBytes: orElse(config.maxInflightBytes, NO_LIMIT),
    loadOf: config.loadOf,
    checkQuorum: config.checkQuorum ?? false,
    preVote: config.preVote ?? false,
    readOnlyOption: config.readOnlyOption ?? "safe",
    applyUnstable: config.applyUnstable ?? false,
    countReaderInQuorum: config.countReaderInQuorum ?? false,
    priority: config.priority ?? NO_PRIORITY,
    disableProposalForwarding: config.disableProposalForwarding ?? false,
    disableConfChangeValidation: config.disableConfChangeValidation ?? false,
    commitWithPreVote: config.commitWithPreVote ?? false,
    stepDownOnRemoval: config.stepDownOnRemoval ?? false,
  };
  const { maxInflightMsgs, maxInflightBytes, priority } = resolved;
  check(Number.isSafeInteger(id) && id > 0, `id is ${id}: it must be a whole number above 0`);
  check(heartbeatTick > 0, `heartbeatTick is ${heartbeatTick}: it must be above 0`);
  check(
    electionTick > heartbeatTick,
    `electionTick is ${electionTick}: it must exceed heartbeatTick (${heartbeatTick})`,
  );
  check(maxInflightMsgs > 0, `maxInflightMsgs is ${maxInflightMsgs}: it must be above 0`);
  check(
    maxInflightBytes >= maxSizePerMsg || maxInflightBytes === NO_LIMIT,
    `maxInflightBytes is ${maxInflightBytes}: it must be at least maxSizePerMsg (${maxSizePerMsg})`,
  );
  check(
    Number.isSafeInteger(priority) && priority >= NO_PRIORITY,
    `priority is ${priority}: it must be -1 (off), 0 (never elected) or a whole number above`,
  );
  check(
    resolved.readOnlyOption === "safe" || resolved.checkQuorum,
    "readOnlyOption is leaseBased: it requires checkQuorum, or a deposed leader would never step down",
  );
  return resolved;
}

function orElse(value: number | undefined, fallback: number): number {
  return value === undefined || value === 0 ? fallback : value;
}

function check(condition: boolean, message: string): void {
  if (!condition) throw new RheaError("INVALID_CONFIG", `raft: ${message}`);
}
