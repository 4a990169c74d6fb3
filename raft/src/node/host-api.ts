/**
 * The public API of the host, which runs all raft groups of a process. A Ready cycle ("turn" in API names) processes
 * all groups that have work, at most once per event-loop iteration.
 */
import type { Authority } from "../stale-disk/start-decision.js";
import type { GroupOrigin, ListedStore, WaitingGroup } from "../stale-disk/stale-disk-check.js";
import type { IncarnationRegistry } from "../identity/incarnation-registry.js";
import type { Clock, Disk, Logger, Net, RheaError, Rng, RpcServer, Scheduler } from "@rhea/common";
import type { Entry, HardState, PeerId } from "../core/types.js";
import type { RaftLog } from "../log/api.js";
import type { LinkStats } from "../transport/peer-link.js";
import type { GroupOptions, RaftNode } from "./node-api.js";
import type { GroupDescription, PeerInfo, UnknownPeerMessage } from "./peer-info.js";

/** Limits of a host; all optional in {@link RaftHostOptions}. */
export interface HostLimits {
  /** Ms per tick; default 75. */
  readonly tickMs: number;
  /** Default 8: a leader that is silent for 600 ms is replaced, a few ticks later at random. */
  readonly electionTicks: number;
  /** Default 2: a heartbeat every 150 ms. */
  readonly heartbeatTicks: number;
  /** Bytes of entries per append message; default 1 MiB. */
  readonly maxMessageBytes: number;
  /** Default 256. */
  readonly maxInflightMessages: number;
  /**
   * Inflight entry bytes per follower, which holds them in memory until they are on disk; default 8 MiB, at least one
   * message. The window shrinks by a quarter of what other groups have in flight to the same process, so the total is
   * at most 4 times this.
   */
  readonly maxInflightBytes: number;
  /** Uncommitted bytes per group; default 64 MiB. */
  readonly maxUncommittedBytes: number;
  /** Proposals waiting per group; default 16,384. Over it SERVER_BUSY. */
  readonly maxPendingProposals: number;
  /** Bytes of proposals waiting per group; default 64 MiB. One alone may be larger. Over it SERVER_BUSY. */
  readonly maxProposalBytes: number;
  /** Proposals waiting over all groups; default 131,072. Over it SERVER_BUSY. */
  readonly maxPendingProposalsPerProcess: number;
  /** Bytes of proposals waiting over all groups; default 256 MiB. Over it SERVER_BUSY. */
  readonly maxProposalBytesPerProcess: number;
  /** Entries kept behind the slowest live follower at most; default 100,000. */
  readonly maxLogEntries: number;
  /** Bytes of one group's log kept for a slow follower at most; default 64 MiB. */
  readonly maxLogBytes: number;
  /** Snapshots at once, each way; default 4. */
  readonly maxSnapshots: number;
  /** Bytes per second over all snapshots that are being sent; default 1 GiB. */
  readonly maxSnapshotBytesPerSecond: number;
  /** Snapshots saved at once by groups with the `snapshots` option; default 2. */
  readonly maxSnapshotSaves: number;
}

/** The state of replication to a peer. */
export type ReplicatorState = "created" | "online" | "offline" | "error" | "destroyed";

/** Replication from a leader here to one of its peers changed its state. */
export interface ReplicatorChange {
  /** The id of the group whose leader reports the change. */
  readonly groupId: number;
  /** The peer that is replicated to. */
  readonly peer: PeerInfo;
  /**
   * `created`: this peer began to lead, or that one became a member. `online`: it was heard from, within an election
   * timeout. `offline`: it was not. `error`: a message or snapshot to it was lost; `online` follows when it is heard
   * from again. `destroyed`: it is no member any more, or this peer leads no more. `online` and `offline` are noticed
   * within a second.
   */
  readonly state: ReplicatorState;
}

/** Observes consensus events in one process, so that invariants can be checked across processes. */
export interface RaftObserver {
  /** A peer began to lead `term`; its log reaches to `lastIndex`. */
  onLeader?(groupId: number, peerId: PeerId, term: number, lastIndex: number): void;
  /** Committed entries, including membership changes, are about to be applied. `term` is the peer's current term. */
  onCommitted?(groupId: number, peerId: PeerId, term: number, entries: readonly Entry[]): void;
  /** A term and vote became durable. */
  onHardState?(groupId: number, peerId: PeerId, state: HardState): void;
}

/**
 * Settings of the stale-disk check: a restarted process proves that its disk was not rolled back before its peers vote,
 * acknowledge or lead.
 */
export interface StaleDiskCheckSettings {
  /**
   * Who confirms the disk if the stores of a group's other voters do not all respond. "pd": the placement driver,
   * through {@link RaftHost.admit}. "members": a majority of the voters, after 3 s.
   */
  readonly authority: Authority;
  /** The registry of other processes' incarnations. */
  readonly lives: IncarnationRegistry;
  /**
   * Durably records that this boot participates in raft. Called before the first group starts, with `isPartly` if the
   * check has not finished for all groups, and in that case again when it has. A rejection stops the process.
   */
  readonly noteTakingPart?: (isPartly: boolean) => Promise<void>;
  /**
   * Whether the application has yet to act on {@link RaftHost.originOf}. Copied files count as such until then, also
   * after a restart. Default: false.
   */
  readonly isCopyUnresolved?: () => boolean;
  /** Whether the placement driver is currently not receiving this store's log position. Default: false. */
  readonly isPdAway?: (() => boolean) | undefined;
  /**
   * The durable log frame that is reported to other stores. Default: the log's own. A store freezes it until
   * `noteTakingPart`, so that frames written before that cannot make a stale disk look current.
   */
  readonly durableFrame?: () => number | undefined;
}

/**
 * Refuses a process that has lost its directory and begun again as a first member, since it has forgotten its votes
 * and entries. That process stops with STALE_IDENTITY if it has nothing to lose.
 */
export interface DirectoryCheckSettings {
  /** Random, and fixed for the life of this process's directory. */
  readonly id: Uint8Array;
  /** Whether all groups here were added by their leaders. Such a directory may replace another at its address. */
  hasJoined(): boolean;
  /** Records the directories of other processes. */
  readonly known: IncarnationRegistry;
}

/** What a host needs. */
export interface RaftHostOptions {
  /** Processes of different clusters refuse each other. */
  readonly clusterId: number;
  /** This process's id, as {@link PeerInfo.storeId} names it. */
  readonly storeId: number;
  /**
   * How often this process has started; must rise at every start after one that participated in raft, and be durable
   * before.
   */
  readonly incarnation: number;
  /**
   * 16 random bytes that distinguish the boots of one incarnation, followed by the marks of earlier boots. See
   * `bootNonceAfter`.
   */
  readonly bootNonce: Uint8Array;
  /** The feature level that this build supports, sent in handshakes. */
  readonly featureLevel: number;
  /** Supplies the `firstLevel` of this process's handshakes, and gets that of each one that it accepts. */
  readonly firstLevel?: { readonly level: number; meet(storeId: number, level: number): void } | undefined;
  /**
   * Enables the stale-disk check. Default: groups start at once, and the incarnations of other processes are remembered
   * only in memory.
   */
  readonly staleDiskCheck?: StaleDiskCheckSettings | undefined;
  /** Enables a weaker check that delays no group, for hosts without `staleDiskCheck`. */
  readonly directoryCheck?: DirectoryCheckSettings | undefined;
  /** The opened log. Its owner closes it, after the host. */
  readonly log: RaftLog;
  /** Where snapshots are staged. */
  readonly disk: Disk;
  /** Staging place of incoming and outgoing snapshots. */
  readonly snapshotDirectory: string;
  /** Connects to other processes. */
  readonly net: Net;
  /** The source of monotonic and wall-clock time. */
  readonly clock: Clock;
  /** Schedules timers and Ready cycles. */
  readonly scheduler: Scheduler;
  /** Randomness: election timeouts, read contexts. */
  readonly rng: Rng;
  /** Receives elections, rejections and failures. */
  readonly logger: Logger;
  /** Times and bounds. */
  readonly limits?: Partial<HostLimits> | undefined;
  /**
   * Present address (`host:port`) of a store's raft port, undefined if unknown. Asked at every (re)connect. Where it is
   * absent or does not know, the address comes from a group's membership, or else from the store's handshake.
   */
  resolveStore?(storeId: number): string | undefined;
  /**
   * The name in a store's certificate: a certificate that names another cannot call as that store. Undefined, the
   * default: not known, not checked.
   */
  readonly storeName?: (storeId: number) => string | undefined;
  /**
   * The `host:port` that this process advertises in handshakes, for stores that cannot resolve it otherwise. Default:
   * none.
   */
  readonly address?: string;
  /**
   * How a leader confirms reads. "safe", the default, uses a round of heartbeats. "leaseBased" skips the round if a
   * quorum has responded within an election timeout, and requires clock rates that differ by at most a tenth. It falls
   * back to a round after a pause, late ticks or a disk stall. All processes of a cluster must use the same setting.
   */
  readonly readOnly?: "safe" | "leaseBased" | undefined;
  /**
   * Saves a copy of each entry in `apply` and another for `onApply`. The application must then never change a task, its
   * data or the data of an applied entry, or members diverge. Default false.
   */
  readonly sharesBuffers?: boolean | undefined;
  /**
   * Called once per Ready cycle after the apply step, which does not wait for asynchronous state machines: the place to
   * send replies, and to see whether an engine batch is due.
   */
  onTurnApplied?(): void;
  /** May create the group (synchronously; the message is then delivered). */
  onUnknownPeer?(message: UnknownPeerMessage): void;
  /**
   * Called for a message to a newer peer of a group whose older peer still runs here, possibly with every heartbeat.
   * Destroy the older peer once it is known to be removed; the next message then creates the newer one.
   */
  onNewerPeer?(message: UnknownPeerMessage): void;
  /**
   * Called when a group's configuration in effect no longer has this process's peer: it serves nobody any more, and may
   * be destroyed.
   */
  onRemoved?(groupId: number): void;
  /**
   * Epoch and range of a group for its initial messages; default: none. `confVer` must rise with every membership
   * change, because the stale-disk check uses it to decide which store knows the newer members.
   */
  describeGroup?(groupId: number): GroupDescription | undefined;
  /** A failure that must stop the process (the log failed, an invariant broke). */
  onFatal(error: RheaError): void;
  /**
   * Notified of replication from leaders here to their peers, after the Ready cycle's records were collected. Must not
   * throw.
   */
  onReplicatorStateChange?(change: ReplicatorChange): void;
  /** For the simulator. Any exception that it throws is fatal. */
  readonly observer?: RaftObserver | undefined;
}

/** How much disk space a process has: enough, less than its reserve, or next to nothing. */
export type DiskSpace = "enough" | "low" | "none";

/** Statistics of the host for heartbeats and metrics. */
export interface HostStats {
  /** Groups with a peer in this process. */
  readonly groups: number;
  /** Those that this process leads. */
  readonly leaders: number;
  /** Ready cycles since the start. */
  readonly turns: number;
  /** Raft messages sent, excluding heartbeats. */
  readonly messagesSent: number;
  /** Raft messages received, excluding heartbeats. */
  readonly messagesReceived: number;
  /** Rounds that confirmed reads. */
  readonly readIndexRounds: number;
  /** Snapshots being sent. */
  readonly sendingSnapshots: number;
  /** Snapshots coming in. */
  readonly receivingSnapshots: number;
  /** Snapshots being loaded by state machines. */
  readonly applyingSnapshots: number;
  /** Snapshots that their receivers have taken, since the start. */
  readonly snapshotsSent: number;
  /** Those that were begun and did not arrive. */
  readonly snapshotsFailed: number;
  /** Snapshots that came in whole and were taken, since the start. */
  readonly snapshotsReceived: number;
  /** Groups that wait for the stale-disk check. */
  readonly waitingGroups: number;
  /** Quiesced groups: idle, and without ticks or heartbeats of their own. */
  readonly quietGroups: number;
  /**
   * Whether a log write has been pending for an election timeout. Leaders then stop sending heartbeats and transfer
   * leadership.
   */
  readonly isDiskStalled: boolean;
  /** One for each store that was dialled. */
  readonly links: readonly LinkStats[];
}

/** Many groups, one log, one transport. */
export interface RaftHost {
  /**
   * Registers raft's methods and, unless `cli` is false, CliService's on the application's server. If `membersBy` is
   * set, it names the only component that may change membership, and CliService rejects membership changes with that
   * text. ResetPeers, the last resort, stays allowed.
   */
  addServices(server: RpcServer, options?: { readonly cli?: boolean; readonly membersBy?: string }): void;
  /** Starts ticks, Ready cycles and connections. */
  start(): void;
  /**
   * Creates and starts a group; writes its `created` record if the log has none. Usable at once; its first messages
   * leave after the record is durable; an interrupted snapshot install is finished first. `start`: the position after
   * which the log begins. Default: (1, 1) for a group's first peers (voters are given and the state machine saves
   * snapshots), so that later peers, which begin at (0, 0), get a snapshot with data and members. Applied index 0
   * stands for 1 then.
   * @throws RheaError CORRUPTION for a peer marked corrupt or an applied index that the log does not reach;
   *   ALREADY_EXISTS when the group runs or has another peer here; OPERATION_REFUSED for a peer id at or below a
   *   destroyed one; INVALID_ARGUMENT if a peer id repeats, or `peers` has this peer on another store.
   */
  createGroup(options: GroupOptions, start?: { readonly index: number; readonly term: number }): RaftNode;
  /** Returns a group's peer in this process, undefined if there is none. */
  group(groupId: number): RaftNode | undefined;
  /** Returns all peers of this process. */
  groups(): Iterable<RaftNode>;
  /** Stops a group and writes its tombstone; resolves when that is durable. The application then clears its data. */
  destroyGroup(groupId: number, proof: { readonly confVer: number; readonly version: number }): Promise<void>;
  /**
   * For the stale-disk check: reports that the placement driver knows no newer incarnation of this process and has
   * durably recorded this one.
   */
  admit(): void;
  /** Records the stores that the placement driver lists: all at first, then those that change. */
  meet(stores: readonly ListedStore[]): void;
  /**
   * Returns the groups that wait for the stale-disk check ({@link StaleDiskCheckSettings}), and the stores that they
   * wait for.
   */
  waitingGroups(): readonly WaitingGroup[];
  /** Whether a group has started from copied files alone. Always `original` without the stale-disk check. */
  originOf(groupId: number): GroupOrigin;
  /**
   * Before this process stops: transfers all leaderships to other voters. Resolves when none is left that somebody
   * could take, or after `timeoutMs`. From the call on this process takes no leadership, and the others are told.
   */
  transferAllLeaders(timeoutMs: number): Promise<void>;
  /**
   * Reports this process's disk space; the default is "enough". Otherwise it leads only groups in which no other voter
   * has enough. With "none", it also gets no entries for groups that have a majority without it.
   */
  setDiskSpace(space: DiskSpace): void;
  /**
   * Whether half or more of a group's voters are short of disk space, so that its leader should take no writes that
   * need any.
   */
  isShortOfSpace(groupId: number): boolean;
  /**
   * Schedules a Ready cycle, as a proposal or read does. An application that has just scheduled its own callback to
   * make them can call this, so that they are processed in the event-loop iteration of that callback.
   */
  scheduleCycle(): void;
  /** Returns the present statistics. */
  stats(): HostStats;
  /**
   * Returns a dump to read: identity, statistics, links, log, a line for each group (500 at most, those with a problem
   * first).
   */
  describe(): string;
  /** Stops timers, streams and groups. The log is closed by its owner. */
  close(): Promise<void>;
}
