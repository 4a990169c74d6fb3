/**
 * The planner's input: the platform's records of processes and volumes, and the view polled from the placement driver
 * (PD). Plain data. The planner must not modify it, because platforms reuse a view across reconciles.
 */
import type { ClusterConfig, ClusterSettingName, OperationProgress, Revocation, VolumeSpace } from "@rhea/proto";
import type { Component, Revision, Rollout } from "./rollout/record.js";

/** How often a process has ended in its present pod. */
export interface Exits {
  readonly count: number;
  /** How it ended last, as a phrase that follows "it". Absent if its node stopped it. */
  readonly crash?: string;
}

/** The process of a store or of a PD member, as the platform sees it. Times are on the clock of `now`. */
export type ProcessState =
  /** Not running, and nothing is wrong with that: never started, or stopped on purpose. On Kubernetes: no pod. */
  | { readonly kind: "stopped" }
  /** Created, but not running yet. `why` gives the cause and the fix, without elapsed times. */
  | {
      readonly kind: "pending";
      readonly sinceMs: number;
      readonly cause: "unschedulable" | "image" | "volume" | "config" | "starting";
      readonly why: string;
      readonly outdated?: string;
    }
  | {
      readonly kind: "running";
      readonly sinceMs: number;
      /** Describes the changed settings that require a restart, if any. */
      readonly outdated?: string;
      /** Start of its crash loop; absent once it has run stably. */
      readonly failingSinceMs?: number;
      /** What its own readiness check says; absent where there is none. */
      readonly isReady?: boolean;
      /** The sidecars and readiness gates that keep its pod from being ready; absent if none does. */
      readonly unreadySidecars?: string;
      /** Present if the previous run was killed for lack of memory. */
      readonly oomKill?: string;
      /** Absent if this is its first run, or the platform does not count them. */
      readonly exits?: Exits;
    }
  /** Asked to stop, not gone yet. */
  | { readonly kind: "stopping"; readonly sinceMs: number }
  | {
      readonly kind: "exited";
      /** Exit code; null if a signal ended it, or if it was not our child. */
      readonly code: number | null;
      readonly signal: string | null;
      /** Present if it was killed for lack of memory: a phrase that follows "ran" and names the limit. */
      readonly oomKill?: string;
      /** The last line that it logged, if that is known. */
      readonly message?: string;
      /** Includes this one. Absent if the platform does not count them. */
      readonly exits?: Exits;
      readonly atMs: number;
      /** Consecutive exits without a stable run; >= 1. */
      readonly failures: number;
      /** Since when it has been failing. */
      readonly failingSinceMs: number;
      /** Describes the changed settings that require a restart, if any. */
      readonly outdated?: string;
      /** The kubelet restarts it, so the plan intervenes only if its settings are outdated. Default false. */
      readonly restartsByItself?: boolean;
    };

/** A machine that processes run on. */
export interface Host {
  readonly name: string;
  /** `gone`: it does not exist any more. */
  readonly state: "ready" | "notReady" | "gone";
  /** When it entered this state, if known. Without it, a lost host never makes a PD member dead. */
  readonly sinceMs?: number;
  /** Unschedulable or tainted by a node autoscaler, usually ahead of a node drain. */
  readonly isCordoned: boolean;
  readonly labels: Readonly<Record<string, string>>;
}

/** A host that may be given a new store or PD member. */
export interface SchedulableHost {
  readonly host: Host;
  readonly readySinceMs: number;
}

/** The platform's record of a store or PD member. Names are never reused. */
export interface MemberRecord {
  readonly name: string;
  readonly ordinal: number;
  /** Whether it has ever served: from then on an empty directory is a lost disk. */
  readonly initialised: boolean;
  readonly process: ProcessState;
  /** Its data directory or volume. `terminating`: it is deleted as soon as the process exits. */
  readonly directory: "present" | "missing" | "terminating";
  /**
   * Where it runs, or, without a running process, where its volume is tied to. Absent where neither is known, or where
   * there is only one machine.
   */
  readonly host?: Host;
  /** Present if no node that can mount its volumes would accept its next pod. */
  readonly nodeConflict?: {
    readonly cause: "cordoned" | "excluded";
    readonly why: string;
    /** The labels of a node that can mount them. Absent if none is left. */
    readonly nodeLabels?: Host["labels"];
    /** None is left, but a new node in their zone could. */
    readonly isZonal?: true;
  };
  /** Its volume would be lost with its node. Absent if there is only one node, which is drained only for a reboot. */
  readonly isVolumeLocal?: true;
  /** The hosts to which an earlier plan restricted its pod. */
  readonly allowedHosts?: readonly string[];
  /** Its volume is local to one node, or in a cordoned zone, and another node would accept a replacement. */
  readonly canLeaveNode?: true;
  /** Present while it has no pod because the API server refused that or a claim. */
  readonly refusal?: { readonly why: string; readonly sinceMs: number; readonly isQuota: boolean };
  /** The revision of its pod. Absent without one, and on a platform that does not track revisions. */
  readonly podRevision?: Revision;
  /** The revision that it last served with. */
  readonly servedRevision?: Revision;
  /** Set by the rollout: whether it gets another revision if it keeps failing. Until then, that counts as possible. */
  readonly awaitsRevision?: boolean;
  /** Set by the rollout: it has to change nodes, but its successor has yet to serve for the soak time. */
  readonly awaitsSoak?: boolean;
  /** What it runs: the full reference of the image. */
  readonly image?: string;
  /** The image's tag. */
  readonly version?: string;
}

/** Whether a volume can be expanded now. `why` gives the cause and the fix. */
export type Expansion =
  | { readonly kind: "possible" }
  /** Requested, and not finished. `awaitsRestart`: the disk has grown, but its filesystem has not. */
  | { readonly kind: "pending"; readonly sinceMs: number | undefined; readonly awaitsRestart: boolean }
  /** Requested, and the storage driver reports an error. Kubernetes keeps retrying. */
  | { readonly kind: "failed"; readonly why: string }
  /** The API server refused the last request, for example because of a quota. */
  | { readonly kind: "refused"; readonly why: string; readonly atMs: number }
  | { readonly kind: "unsupported"; readonly why: string };

/** A store's data volume. */
export interface DataVolume {
  readonly capacityBytes: number;
  readonly requestedBytes: number;
  readonly expansion: Expansion;
}

/** The platform's record of a store. */
export interface StoreRecord extends MemberRecord {
  /** Absent until its claim is bound, and on a platform without volumes. */
  readonly volume?: DataVolume;
  /** Whether the operator (and not somebody else through PD) asked PD to drain it, for whatever reason. */
  readonly drainedByOperator: boolean;
  /** The user wants it emptied and replaced by another one. */
  readonly wantsDrain: boolean;
  /** Present if it must be replaced to get the specified storage class: says what differs. */
  readonly outdatedStorage?: string;
  /** The user wants it to be the first to go at a scale-in. */
  readonly removeFirst: boolean;
  /** The operator created its volume empty. Otherwise it may hold data that PD does not know of. */
  readonly wasCreatedEmpty?: boolean;
  /** When its record was made; absent where that is not known. */
  readonly createdMs?: number;
}

/** The platform's record of a PD member. */
export interface PdRecord extends MemberRecord {
  /** It was started to join existing members, not to bootstrap PD. Irrelevant once it has served. */
  readonly joins?: boolean;
}

/** How close a store is to its limits. */
export interface PdPressure {
  readonly queueDelayMs: number;
  /** Event loop utilization. */
  readonly busyPercent: number;
  /** Usage of the memory budget for calls. */
  readonly callPercent: number;
  /** Usage of the memory budget for keyspace indexes: all of them, and the largest. */
  readonly indexPercent: number;
  readonly largestIndexPercent: number;
  /** The busiest keyspace's share of the store's load. */
  readonly busiestKeyspacePercent: number;
}

export interface PdStore {
  readonly storeId: number;
  readonly name: string;
  readonly state: "up" | "disconnected" | "down" | "draining" | "tombstone";
  /** Counts from the election of PD's leader if that has had no heartbeat yet. */
  readonly heartbeatMsAgo: number;
  /** It is connected to PD's current leader. After an election, this shows a failure sooner than `heartbeatMsAgo`. */
  readonly isConnected: boolean;
  /** Peers on it, by PD's map. */
  readonly regionCount: number;
  readonly leaderCount: number;
  readonly pendingPeerCount: number;
  /** 0..1; 1 when no region is left. */
  readonly drainedRatio: number;
  /** Why its drain makes no progress; empty if it does. */
  readonly drainBlocked: string;
  readonly diskLost: boolean;
  /** Its process has found its disk stale or damaged, and waits because regions may need the data. */
  readonly hasStaleDisk?: true;
  readonly usedBytes: number;
  /** Estimated size of the removed replicas that it still keeps. */
  readonly keptBytes: number;
  /** One of its volumes has less free space than `disk.reserveBytes`. */
  readonly isLowOnSpace?: true;
  /** The filesystem of its data; absent until it has reported. The reserve is 0 if it does not say. */
  readonly space?: VolumeSpace;
  /** The filesystem of its log, which may be the same. Absent before 0.7.0. */
  readonly logSpace?: VolumeSpace;
  /** What makes it slower than the other stores, such as "slow disk". */
  readonly slowness?: string;
  /** Absent if the store has not reported yet. */
  readonly pressure?: PdPressure;
  /** Remaining time of its leader eviction lease; 0 if there is none. */
  readonly evictLeadersMsLeft: number;
  /**
   * Who asked for the drain: `operator`, `user`, or `store` for a stale disk; empty if nobody has. `recovery` marks a
   * tombstone of a forced recovery, which may still hold data.
   */
  readonly drainOrigin: string;
  /** Location labels for replica placement: zone, rack, host. */
  readonly labels: Readonly<Record<string, string>>;
}

/** A member of PD as its leader knows it. */
export interface PdMember {
  readonly memberId: number;
  /** As in {@link PdRecord}. */
  readonly name: string;
  readonly isLeader: boolean;
  readonly isVoter: boolean;
  /** The leader has had a message from it in the last few seconds. */
  readonly isHealthy: boolean;
  /** Time since the current leader's last message from it. Absent if a follower has answered. */
  readonly silentMs?: number;
}

export interface PdRegion {
  readonly regionId: number;
  readonly peers: readonly { readonly peerId: number; readonly storeId: number; readonly isVoter: boolean }[];
  /** Estimated size of one replica, uncompressed. */
  readonly sizeBytes: number;
  readonly downPeerIds: readonly number[];
  readonly reportedMsAgo: number;
  readonly hasQuorum: boolean;
  /** How many learners PD keeps. */
  readonly wantedLearners: number;
  /**
   * The wanted number of voters, no peer down or pending, no learner left over. Learners may be missing: nothing has to
   * wait for them.
   */
  readonly isFullyReplicated: boolean;
  /** It has fewer healthy voters or learners than it should. Unlike the above, a move does not affect this. */
  readonly isUnderReplicated: boolean;
  /** It accepts only deletes, because too many of its voters are low on space. */
  readonly isDiskFull?: true;
  /** How the region violates the isolation level, or why that level blocks its repair. Empty or absent otherwise. */
  readonly isolationProblem?: string;
}

/** An operation that PD runs or has run. */
export interface PdOperation extends OperationProgress {
  readonly operationId: number;
  readonly regionId: number;
  readonly kind: string;
  readonly origin: string;
  /** Why it was made. */
  readonly reason: string;
}

/** A region whose replicas have diverged, with no quorum in agreement. */
export interface PdDivergence {
  readonly regionId: number;
  readonly message: string;
}

type PdSettings = { readonly [Name in ClusterSettingName]: NonNullable<ClusterConfig[Name]> };

/** PD's settings. One that PD's version does not know is absent. */
export interface PdConfig extends Partial<PdSettings> {
  readonly replicas: number;
  /** The log level of all processes; empty: each has its own. */
  readonly logLevel: string;
  /** Absent: PD is of a version without users. */
  readonly users?: { readonly list: readonly PdUser[] };
  readonly revocations?: { readonly list: readonly Revocation[] };
}

export interface PdUser {
  readonly name: string;
  readonly weight?: number | null;
  readonly quotaBytes?: number | null;
  readonly sharedQuota?: { readonly prefix: string; readonly bytes: number } | null;
  readonly subjects?: { readonly ids: readonly number[] } | null;
  readonly grants: readonly { readonly prefix: string; readonly access: string }[];
}

/** The result of one poll of PD. */
export interface PdView {
  /**
   * Counts from the start of the poll, not its end. The planner deletes data on the evidence that a process had ended
   * before PD was asked.
   */
  readonly ageMs: number;
  readonly isBootstrapped: boolean;
  /** The feature level in force. */
  readonly featureLevel?: number;
  /**
   * The cluster refuses clients until a restore has finished: `closed` since its creation, or by a `manual` restore.
   * With `standby`, it refuses them until it is promoted.
   */
  readonly restoreGate?: "closed" | "manual" | "standby";
  /** Whether a job has passed its check of the destination, or has begun to restore. */
  readonly hasRestoreBegun?: boolean;
  /** The point of the last restore, if that finished. */
  readonly restoredFrom?: string;
  /** The evidence that PD has lost its data. The view then lists only PD's members. */
  readonly recordsLost?: string;
  /**
   * PD's metadata was rebuilt, and not every key range has been reported by a leader yet: there may be regions that are
   * not in the list.
   */
  readonly isPartial?: true;
  /** PD's leader is new and has not heard from every store, so healthy stores and regions may seem to be down. */
  readonly awaitsStores?: true;
  /** PD's members; removed ones are not among them. */
  readonly members: readonly PdMember[];
  readonly config: PdConfig;
  /** All stores, tombstones too. */
  readonly stores: readonly PdStore[];
  readonly regions: readonly PdRegion[];
  readonly disputes: readonly PdDivergence[];
  /** Running and recently finished operations. */
  readonly operations: readonly PdOperation[];
}

/** The autoscaler's state between reconciles. Times are on the clock of `now`. */
export interface AutoscaleState {
  /** Since when queueing delay or memory has called for another store, without a break. */
  readonly highSinceMs?: number;
  /** Since when fewer stores would do, without a break. */
  readonly lowSinceMs?: number;
  /** When the number of stores was changed last. */
  readonly lastScaleMs?: number;
  /** The previous decision. Absent: the current number of stores. */
  readonly wanted?: number;
}

/** The latest attempt to move a store or PD member out of a shared node or zone. */
export interface SpreadAttempt {
  /** The ordinal of the extra member. */
  readonly ordinal: number;
  readonly startedMs: number;
  /** Consecutive attempts, including this one. */
  readonly count: number;
}

/** What a gateway has done in the last half minute. */
export interface GatewayLoad {
  /** Event loop utilization, 0..1. Absent for a gateway of release 0.6.0. */
  readonly busyRatio?: number;
  /** Open watches and waits for a lock. */
  readonly watches: number;
  readonly requests: number;
  /** Those that ended with a server error. */
  readonly failedRequests: number;
}

/** A gateway's pod that is neither being deleted nor evicted. */
export interface GatewayPod {
  readonly name: string;
  /** Absent if the operator of release 0.6.0 made its template. */
  readonly revision?: Revision;
  /** The messages in it may quote the audit log. Use `lastExit` in the status. */
  readonly process: ProcessState;
  /** How its process ended last, as a clause. */
  readonly lastExit?: string;
  readonly zone?: string;
  /** Measured only for autoscaling and during a rollout. */
  readonly load?: GatewayLoad;
}

export interface GatewayDeployment {
  readonly revision: Revision;
  /** How many pods it asks for. */
  readonly replicas: number;
  readonly readyReplicas: number;
  /** No pod of an earlier revision is left. */
  readonly isRolledOut: boolean;
  /** Why a pod is missing or not ready, if that is known. */
  readonly problem?: string;
  /** Since when a ResourceQuota has refused a pod of it. */
  readonly lacksQuotaSinceMs?: number;
}

export interface ObservedGateways {
  /** Of the main Deployment. */
  readonly name: string;
  readonly canaryName: string;
  readonly main: GatewayDeployment;
  readonly canary?: GatewayDeployment;
  /** Of both Deployments. */
  readonly pods: readonly GatewayPod[];
  /** A pod with the spec's revision has failed its dry run. */
  readonly isRejected: boolean;
}

/** The observed state that {@link plan} compares with the spec. */
export interface Observed {
  readonly pds: readonly PdRecord[];
  readonly stores: readonly StoreRecord[];
  /** Absent where there is only one machine. */
  readonly schedulableHosts?: readonly SchedulableHost[];
  /** The same for PD members. */
  readonly schedulablePdHosts?: readonly SchedulableHost[];
  /** Lower bound of the ordinal of the next store. Ordinals are never used again. */
  readonly nextOrdinal: number;
  /** The same for PD members. */
  readonly nextPdOrdinal: number;
  /** The certificate with which the operator calls PD. Absent without TLS, and until it is issued. */
  readonly administrator?: { readonly name: string; readonly issuedAtMs: number };
  /** Absent when PD has not answered since the operator started. */
  readonly view: PdView | undefined;
  /**
   * The error of the last poll, as `CODE: message`, with stable text while the cause persists. Absent if it succeeded.
   */
  readonly pdError?: string;
  /**
   * Set for a guest cluster, which uses the PD of this host cluster. `blocker` says why it cannot, as a phrase that
   * follows the host's name.
   */
  readonly host?: { readonly name: string; readonly blocker?: string };
  /** Set for a host cluster: the guests that need its PD now. A deleted host is planned like a suspended one. */
  readonly guests?: { readonly names: readonly string[]; readonly isHostDeleted: boolean };
  /** Absent on a platform that cannot start an earlier revision. */
  readonly specRevision?: {
    readonly id: string;
    /** Why a component's pods have not passed their dry run. */
    readonly rejections: Partial<Readonly<Record<Component, "quota" | "other">>>;
  };
  /** Absent until they have a Deployment. `unknown`: it could not be read. */
  readonly gateways?: ObservedGateways | "unknown";
  /** The previous plan's `rollout`. */
  readonly rollout?: Rollout;
  /** The previous plan's `autoscale`. */
  readonly autoscale?: AutoscaleState;
  /** The previous plan's `spread`. */
  readonly spread?: SpreadAttempt;
  /** The previous plan's `pdSpread`. */
  readonly pdSpread?: SpreadAttempt;
  /** Unix time of the observation in ms, for timestamps in the spec. All other times are on the clock of `now`. */
  readonly wallMs: number;
}
