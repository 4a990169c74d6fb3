/** JRaft's CliService: administration of groups from any process, by the addresses of some of their members. */
import { RheaError, sleep, type Clock, type Net, type Scheduler } from "@rhea/common";
import { CliMethods, type CliRequestInit, type CliResponse } from "@rhea/proto";
import type { ChangeOptions, PeerInfo } from "../../node/index.js";
import { peerFromWire, peerToWire } from "../../node/members/membership.js";
import { parseConfiguration, type Configuration } from "./configuration.js";
import { LeaderCalls, type CliMethod } from "./leader-calls.js";
import { planRebalance, type LedGroup } from "./rebalance.js";

/** What a client of the CliService needs. */
export interface CliServiceOptions {
  /** Connects to the groups' processes. */
  readonly net: Net;
  /** Time, for the limits of calls. */
  readonly clock: Clock;
  /** Timers between rounds. */
  readonly scheduler: Scheduler;
  /**
   * Ms for a whole call, from looking for the leader to its response; default 30,000: a new voter may need a while to
   * catch up.
   */
  readonly timeoutMs?: number;
  /** Ms that one process is given to say who leads; default 1,000. */
  readonly attemptTimeoutMs?: number;
  /** Ms between rounds over all processes while none leads; default 100. */
  readonly retryMs?: number;
}

/** How one call is made. */
export interface CliCallOptions extends ChangeOptions {
  /** Ms for the whole call; default the service's. */
  readonly timeoutMs?: number | undefined;
}

/** Members as a configuration, or as its text. */
export type GivenConfiguration = Configuration | string;

/** The result of a rebalance. */
export interface RebalanceResult {
  /** Who leads each group now. */
  readonly leaders: ReadonlyMap<number, PeerInfo>;
  /** The groups whose leadership should have moved and did not, and why. */
  readonly failed: ReadonlyMap<number, RheaError>;
}

/** A call that changes a group's members. `named`: the peer or the peers that it is about. */
export type MembersChange<Named> = (
  groupId: number,
  configuration: GivenConfiguration,
  named: Named,
  options?: CliCallOptions,
) => Promise<Configuration>;

/**
 * Administration of groups. `configuration` names members to ask, not necessarily all, and may be old. Calls for the
 * leader go wherever it is, and are repeated while there is none; they resolve with the group's members as they are
 * then. A change that is already in effect succeeds. All reject with a RheaError: LEADER_NOT_AVAILABLE (none was found
 * in time; says what each process answered), UNAVAILABLE or DEADLINE_EXCEEDED (the leader does not answer: repeat),
 * CONF_CHANGE_BUSY (another change is in progress), OPERATION_REFUSED, TRANSFER_FAILED, NOT_FOUND, INVALID_ARGUMENT.
 */
export interface CliService {
  /** Adds a voter (a learner first, until it has caught up) or a learner, or promotes one. */
  addPeer: MembersChange<PeerInfo>;
  /** Removes a peer, named by id, store or address. */
  removePeer: MembersChange<PeerInfo>;
  /** Makes these the voters, in one change; learners that are not named stay. */
  changePeers: MembersChange<GivenConfiguration>;
  /**
   * Makes `peer`, the last that is left of a group without quorum, take `peers` as its configuration by force. Data may
   * be lost. Asked once, not repeated.
   */
  resetPeer(
    groupId: number,
    peer: PeerInfo,
    peers: GivenConfiguration,
    options?: CliCallOptions,
  ): Promise<Configuration>;
  /** Adds members that replicate the log but do not vote. */
  addLearners: MembersChange<GivenConfiguration>;
  /** Removes non-voting members from the group. */
  removeLearners: MembersChange<GivenConfiguration>;
  /** Makes these, and no others, the learners; an empty list removes all. */
  resetLearners: MembersChange<GivenConfiguration>;
  /** Makes a voter of a learner that has caught up. */
  learnerToFollower: MembersChange<PeerInfo>;
  /** Transfers leadership to a voter; `any`: to the one that follows closest. */
  transferLeader(
    groupId: number,
    configuration: GivenConfiguration,
    peer: PeerInfo | "any",
    options?: CliCallOptions,
  ): Promise<void>;
  /** Makes one peer save a snapshot; resolves with the index it reaches. Asked once, not repeated. */
  snapshot(groupId: number, peer: PeerInfo, options?: CliCallOptions): Promise<{ readonly index: number }>;
  /** Returns the leader, as a member knows it after a ReadIndex round with that leader. */
  getLeader(groupId: number, configuration: GivenConfiguration, options?: CliCallOptions): Promise<PeerInfo>;
  /** Asks the leader for the group's voters. */
  getPeers(groupId: number, configuration: GivenConfiguration, options?: CliCallOptions): Promise<Configuration>;
  /** The voters that the leader heard from within an election timeout. */
  getAlivePeers(groupId: number, configuration: GivenConfiguration, options?: CliCallOptions): Promise<Configuration>;
  /** Asks the leader for the group's learners. */
  getLearners(groupId: number, configuration: GivenConfiguration, options?: CliCallOptions): Promise<Configuration>;
  /** The learners that the leader heard from within an election timeout. */
  getAliveLearners(
    groupId: number,
    configuration: GivenConfiguration,
    options?: CliCallOptions,
  ): Promise<Configuration>;
  /** Spreads the leaders of these groups over the processes that have their voters. `timeoutMs` is for each call. */
  rebalance(
    groupIds: readonly number[],
    configuration: GivenConfiguration,
    options?: CliCallOptions,
  ): Promise<RebalanceResult>;
  /** Closes the connections; calls in progress fail. */
  close(): void;
}

const DEFAULTS = { timeoutMs: 30_000, attemptTimeoutMs: 1_000, retryMs: 100 };

/** Makes a client of the CliService. It connects when it is asked something. */
export function createCliService(options: CliServiceOptions): CliService {
  const client = new Client({ ...DEFAULTS, ...options });
  /** A call that changes the members: `toRequest` says how the peers are named. */
  const change =
    <T>(method: CliMethod, toRequest: (named: T) => CliRequestInit): MembersChange<T> =>
    async (groupId, configuration, named, given = {}) => {
      const { withoutCatchUp = false, catchUpMargin, catchUpTimeoutMs } = given;
      const hasZeroMargin = catchUpMargin === 0;
      const request = { ...toRequest(named), withoutCatchUp, catchUpMargin, hasZeroMargin, catchUpTimeoutMs };
      return membersOf(await client.callLeader(method, groupId, configuration, request, given));
    };
  const list =
    (method: CliMethod): CliService["getPeers"] =>
    async (groupId, configuration, given) =>
      membersOf(await client.callLeader(method, groupId, configuration, {}, given));
  return {
    addPeer: change(CliMethods.AddPeer, onePeer),
    removePeer: change(CliMethods.RemovePeer, onePeer),
    changePeers: change(CliMethods.ChangePeers, allPeers),
    addLearners: change(CliMethods.AddLearners, allLearners),
    removeLearners: change(CliMethods.RemoveLearners, allLearners),
    resetLearners: change(CliMethods.ResetLearners, allLearners),
    learnerToFollower: change(CliMethods.LearnerToFollower, onePeer),
    getPeers: async (...args) => (await list(CliMethods.GetPeers)(...args)).filter(({ role }) => role === "voter"),
    getAlivePeers: list(CliMethods.GetAlivePeers),
    getLearners: list(CliMethods.GetLearners),
    getAliveLearners: list(CliMethods.GetAliveLearners),
    async getLeader(groupId, configuration, given) {
      // GetPeers waits for ReadIndex, whereas GetLeader returns a peer's local view, which may be stale.
      const { leader } = await client.callLeader(CliMethods.GetPeers, groupId, configuration, {}, given);
      if (leader !== null) return peerFromWire(leader);
      throw new RheaError("LEADER_NOT_AVAILABLE", `group ${groupId} lost its leader during the call: retry`);
    },
    async resetPeer(groupId, peer, peers, given) {
      return membersOf(await client.callPeer(CliMethods.ResetPeers, peer, { groupId, ...allPeers(peers) }, given));
    },
    async snapshot(groupId, peer, given) {
      return { index: (await client.callPeer(CliMethods.Snapshot, peer, { groupId }, given)).snapshotIndex };
    },
    transferLeader: (...args) => client.transferLeader(...args),
    rebalance: (...args) => client.rebalance(...args),
    close: () => client.close(),
  };
}

/** Sends calls to a group's leader or to one peer, and implements those that take several requests. */
class Client {
  readonly #options: Required<CliServiceOptions>;
  readonly #calls: LeaderCalls;

  constructor(options: Required<CliServiceOptions>) {
    this.#options = options;
    this.#calls = new LeaderCalls(options);
  }

  async transferLeader(
    groupId: number,
    configuration: GivenConfiguration,
    peer: PeerInfo | "any",
    options?: CliCallOptions,
  ): Promise<void> {
    const request = peer === "any" ? { any: true } : onePeer(peer);
    const { clock, scheduler, retryMs, timeoutMs } = this.#options;
    const deadlineMs = clock.monotonicMs() + (options?.timeoutMs ?? timeoutMs);
    const left = () => ({ timeoutMs: deadlineMs - clock.monotonicMs() });
    for (;;) {
      const beganMs = clock.monotonicMs();
      try {
        await this.callLeader(CliMethods.TransferLeader, groupId, configuration, request, left());
        break;
      } catch (error) {
        // A new voter can campaign only after it has applied its promotion, so retry. The group takes no writes during
        // an attempt, so pause at least as long as the attempt took.
        const backoffMs = Math.max(retryMs, clock.monotonicMs() - beganMs);
        if (peer === "any" || RheaError.from(error).code !== "TRANSFER_FAILED" || left().timeoutMs < 3 * backoffMs)
          throw error;
        const { peers: alive } = await this.callLeader(CliMethods.GetAlivePeers, groupId, configuration, {}, left());
        if (!alive.some(({ storeId }) => storeId === peer.storeId)) throw error;
        await sleep(scheduler, backoffMs);
      }
    }
    this.#calls.forget(groupId);
  }

  async rebalance(
    groupIds: readonly number[],
    configuration: GivenConfiguration,
    options?: CliCallOptions,
  ): Promise<RebalanceResult> {
    const groups: LedGroup[] = [];
    const failed = new Map<number, RheaError>();
    for (const groupId of groupIds) {
      const response = await this.callLeader(CliMethods.GetAlivePeers, groupId, configuration, {}, options);
      if (response.leader === null) continue;
      groups.push({ groupId, leader: peerFromWire(response.leader), voters: membersOf(response) });
    }
    const leaders = new Map(groups.map(({ groupId, leader }) => [groupId, leader]));
    for (const { groupId, to } of planRebalance(groups)) {
      try {
        await this.transferLeader(groupId, configuration, to, options);
        leaders.set(groupId, to);
      } catch (thrown) {
        failed.set(groupId, RheaError.from(thrown));
      }
    }
    return { leaders, failed };
  }

  close(): void {
    this.#calls.close();
  }

  callLeader(
    method: CliMethod,
    groupId: number,
    configuration: GivenConfiguration,
    request: CliRequestInit,
    options: CliCallOptions = {},
  ): Promise<CliResponse> {
    const { timeoutMs = this.#options.timeoutMs } = options;
    return this.#calls.callLeader(toList(configuration), method, { ...request, groupId }, timeoutMs);
  }

  async callPeer(
    method: CliMethod,
    peer: PeerInfo,
    request: CliRequestInit,
    options: CliCallOptions = {},
  ): Promise<CliResponse> {
    const { peerId, address } = peer;
    if (address === undefined) throw new RheaError("INVALID_ARGUMENT", `peer ${peerId} is given without its address`);
    const { timeoutMs = this.#options.timeoutMs } = options;
    return this.#calls.callAt(address, method, { ...request, ...onePeer(peer) }, timeoutMs);
  }
}

export function toList(configuration: GivenConfiguration): Configuration {
  return typeof configuration === "string" ? parseConfiguration(configuration) : configuration;
}

function onePeer(peer: PeerInfo): CliRequestInit {
  return { peer: peerToWire(peer) };
}

function allPeers(configuration: GivenConfiguration): CliRequestInit {
  return { peers: toList(configuration).map(peerToWire) };
}

function allLearners(configuration: GivenConfiguration): CliRequestInit {
  return allPeers(toList(configuration).map((peer) => ({ ...peer, role: "learner" })));
}

function membersOf({ peers }: CliResponse): PeerInfo[] {
  return peers.map(peerFromWire);
}
