/**
 * The settings with which the host runs each group's raft core. The host depends on the fixed ones: it handles only
 * asynchronous storage writes, campaigns early because PreVote and CheckQuorum protect a live leader, and tracks a
 * proposal by its index, which it would not learn for a forwarded one.
 */
import type { RaftConfig } from "../core/config.js";
import { raftEventLevel, type RaftEvent } from "../core/index.js";
import type { PeerId, Storage } from "../core/types.js";
import type { HostLimits, RaftHostOptions, StateMachine } from "./api.js";
import type { StoreLoads } from "./messages/store-loads.js";

/** Committed entry bytes handed out and not yet applied. */
const MAX_APPLYING_BYTES = 8 * 1024 * 1024;

/** The group whose core it is. */
export interface CoreGroup {
  readonly groupId: number;
  readonly peerId: PeerId;
  readonly applied: number;
  readonly stateMachine: StateMachine;
  readonly host: { readonly limits: HostLimits; readonly options: RaftHostOptions; readonly loads: StoreLoads };
  storeOf(peerId: PeerId): number;
}

/** Builds the core's configuration. `priority` is the peer's election priority, or -1 for none. */
export function coreConfig(owner: CoreGroup, storage: Storage, priority: number): RaftConfig {
  const { groupId, peerId, applied } = owner;
  const { limits, options, loads } = owner.host;
  const { rng, logger } = options;
  const onEvent = (event: RaftEvent): void => {
    const eventLevel = raftEventLevel(event.kind);
    // With thousands of groups, only the result of an election is logged at info level.
    const level = eventLevel === "info" && event.kind !== "becameLeader" ? "debug" : eventLevel;
    if (logger.isEnabled(level)) logger.log(level, event.kind, { groupId, ...event });
  };
  return {
    id: peerId,
    electionTick: limits.electionTicks,
    heartbeatTick: limits.heartbeatTicks,
    storage,
    applied,
    asyncStorageWrites: true,
    applyUnstable: owner.stateMachine.appliesUnstable ?? false,
    maxSizePerMsg: limits.maxMessageBytes,
    maxCommittedSizePerReady: MAX_APPLYING_BYTES,
    maxUncommittedEntriesSize: limits.maxUncommittedBytes,
    maxInflightMsgs: limits.maxInflightMessages,
    maxInflightBytes: limits.maxInflightBytes,
    loadOf: (id) => loads.of(owner.storeOf(id)),
    checkQuorum: true,
    preVote: true,
    commitWithPreVote: true,
    disableProposalForwarding: true,
    stepDownOnRemoval: true,
    readOnlyOption: options.readOnly ?? "safe",
    countReaderInQuorum: true,
    priority,
    random: (n) => rng.int(n),
    onEvent,
  };
}
