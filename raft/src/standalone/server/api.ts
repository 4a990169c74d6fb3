/** The public API of a standalone raft server, which runs a few groups inside an application's process. */
import type { Environment, RheaError, RpcServer } from "@rhea/common";
import type { LogStats } from "../../log/index.js";
import type {
  HostLimits,
  PeerInfo,
  RaftHost,
  RaftNode,
  ReplicatorChange,
  SnapshotOptions,
  StateMachine,
} from "../../node/api.js";

/** What an embedded server takes from its platform; `startRaftServer` of `@rhea/raft/env-node` gives Node's. */
export type RaftServerEnvironment = Environment;

/** One group that the process serves. */
export interface RaftServerGroup {
  /** The group's number, the same in all its processes. A whole number above 0. */
  readonly groupId: number;
  /**
   * What the group replicates: an own instance for every group and process. It begins empty at every start. A peer that
   * is removed and added again reuses the instance after its `onShutdown`.
   */
  readonly stateMachine: StateMachine;
  /** Its first members, if they are not the server's {@link RaftServerOptions.peers}. */
  readonly peers?: string | readonly PeerInfo[];
  /**
   * When snapshots are saved and how many are kept. Default: hourly, and after 100,000 entries or 64 MiB; `false`:
   * never, the log is kept whole and no member can join later. They need a state machine with `onSnapshotSave` and
   * `onSnapshotLoad`; without those there are none.
   */
  readonly snapshots?: Omit<SnapshotOptions, "storage"> | false;
  /**
   * This peer's election priority, if it is unspecified in `peers`: -1 (default) none, 0 never campaigns. Other members
   * do not know it, so they neither wait for this peer nor avoid it when they transfer leadership: prefer `peers`.
   */
  readonly priority?: number;
  /**
   * Called once this process's peer was removed from the group and its data here are cleared. It can be added again,
   * under a new peer id.
   */
  onRemoved?(): void;
}

/** How to start a server. */
export interface RaftServerOptions {
  /**
   * The directory of this process alone. It must have been prepared by `initRaftServer`, unless `join` is set.
   */
  readonly dataDirectory: string;
  /** Where the log is, for a disk of its own. Default: `log` in the data directory. */
  readonly logDirectory?: string;
  /**
   * `host:port` under which the other processes reach this one. It is the process's name: it stays the same as long as
   * the directory.
   */
  readonly address: string;
  /** `host:port` to listen on. Default: {@link RaftServerOptions.address}. */
  readonly listen?: string;
  /**
   * The first members, `"a:7411,b:7411,c:7411/learner"` or what `parseConfiguration` gives: the same text in each of
   * their processes. Indexes may repeat, as in JRaft. Read only by `initRaftServer`; later the groups themselves know
   * who is in them.
   */
  readonly peers?: string | readonly PeerInfo[];
  /**
   * True in a process that is added to running groups (`addPeer`, `addLearners`): new groups wait here until their
   * leader calls, and `peers` is not examined. A process that lost its directory starts so too, after its old peer was
   * removed. Default false.
   */
  readonly join?: boolean;
  /** The groups served here. */
  readonly groups: readonly RaftServerGroup[];
  /** Processes of different clusters refuse each other. Default 1. */
  readonly clusterId?: number;
  /** Times and bounds; see {@link HostLimits} for the defaults. */
  readonly limits?: Partial<HostLimits>;
  /**
   * How reads are confirmed: by a round to a quorum (`safe`, default), or by the leader's lease, which trusts clocks.
   */
  readonly readOnly?: "safe" | "leaseBased";
  /**
   * True: nobody administers this process's groups from outside (CliService); its own nodes still can. Default false.
   */
  readonly disableCli?: boolean;
  /**
   * False skips fsync of the log, and logs a warning at startup. A power failure can then lose acknowledged entries and
   * votes, after which the process must be replaced as if its directory were lost. Default true.
   */
  readonly sync?: boolean;
  /** Bytes of a log segment; default 64 MiB. */
  readonly segmentBytes?: number;
  /** Bytes of recent entries kept in memory over all groups; default 64 MiB. */
  readonly cacheBytes?: number;
  /** Adds the application's own methods to the server, on the same port; called once, before it listens. */
  addServices?(server: RpcServer, raft: RaftServer): void;
  /**
   * The application's own server instead of one made here: raft's methods are added to it, and the application listens
   * and closes. It must listen at `address`.
   */
  readonly server?: RpcServer;
  /** Notified how replication from leaders in this process to each of their peers goes. Must not throw. */
  onReplicatorStateChange?(change: ReplicatorChange): void;
  /**
   * Called once, when the process must stop: its disk failed, its directory is gone, or an invariant broke. Nothing is
   * served any more then; end the process, with the exit code of the error's code. Default: the error is thrown where
   * nobody catches it, which ends the process.
   */
  onFatal?(error: RheaError): void;
}

/** A server that runs. */
export interface RaftServer {
  /** The id that the address gives this process. */
  readonly storeId: number;
  /** `host:port` under which others reach it. */
  readonly address: string;
  /** The host of all its groups. */
  readonly host: RaftHost;
  /**
   * Returns a group's peer in this process.
   *
   * @throws RheaError REGION_NOT_FOUND while it has none (it waits to be added, or was removed), or what its start
   *   failed with, for instance CORRUPTION for a peer whose log is damaged.
   */
  node(groupId: number): RaftNode;
  /** Returns the statistics of its log; those of the rest are `host.stats()` and each node's. */
  logStats(): LogStats;
  /** Returns everything about its groups, its log and its connections as text for people. */
  describe(): string;
  /**
   * Transfers leadership to others (up to two election timeouts), stops serving, makes everything durable, unlocks the
   * directory.
   */
  close(): Promise<void>;
}
