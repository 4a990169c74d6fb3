/**
 * Starts the groups of a standalone raft server. Each is bootstrapped, restarted from storage, or waits to be added by
 * its leader. The directory decides which, never the options: only `initGroups` prepares a bootstrap, and a peer that
 * has existed here is never bootstrapped again.
 */
import { RheaError, rateLimitedLogger, type Environment, type Logger } from "@rhea/common";
import { EMPTY_CONF_STATE } from "../../core/index.js";
import type { GroupLifecycle, RaftLog } from "../../log/index.js";
import type { GroupOptions, PeerInfo, RaftHost, RaftNode, UnknownPeerMessage } from "../../node/api.js";
import { repeatedId } from "../../node/members/peer-ids.js";
import { fileSnapshotStorage } from "../../snapshot/index.js";
import { readFirstMembers, removeFirstMembers, writeFirstMembers } from "./first-members.js";
import { ownPeer, type GroupSettings, type Settings } from "./settings.js";
import { confirmedMembers, withOwnAddress } from "./shared-index.js";

export interface ServedGroupsOptions extends Pick<Environment, "disk" | "clock" | "scheduler" | "logger"> {
  readonly settings: Settings;
  readonly log: RaftLog;
  /** How long a removed peer keeps running, so that its last responses are delivered. */
  readonly removalGraceMs: number;
  readonly onFatal: (error: RheaError) => void;
}

export class ServedGroups {
  readonly #options: ServedGroupsOptions;
  readonly #groups: ReadonlyMap<number, GroupSettings>;
  readonly #failed = new Map<number, RheaError>();
  readonly #removing = new Set<number>();
  /** The groups that began here from a list of first members. */
  readonly #bootstrapped = new Set<number>();
  readonly #warnings: Logger;
  #host: RaftHost | undefined;

  constructor(options: ServedGroupsOptions) {
    this.#options = options;
    this.#warnings = rateLimitedLogger(options.logger, options.clock);
    this.#groups = new Map(options.settings.groups.map((group) => [group.groupId, group]));
  }

  /** Restarts or bootstraps the groups. Wrong options or a failed bootstrap throw; a damaged peer is left stopped. */
  async start(host: RaftHost): Promise<void> {
    this.#host = host;
    const { log, logger } = this.#options;
    for (const group of this.#groups.values()) {
      const { groupId } = group;
      const lifecycle = log.group(groupId)?.lifecycle;
      try {
        const start = await this.#planStart(group, lifecycle);
        if (start !== undefined && start.peers.length > 0) this.#bootstrapped.add(groupId);
        if (start !== undefined) host.createGroup(this.#groupOptions(group, start.peerId, start.peers));
        else logger.log("info", "group is waiting to be added", { groupId });
      } catch (error) {
        const failure = RheaError.from(error);
        if (lifecycle === undefined || failure.code === "INVALID_CONFIG") throw error;
        this.#failed.set(groupId, failure);
        logger.log("error", "group cannot start here", { groupId, code: failure.code, why: failure.message });
      }
    }
  }

  /** Whether no group here began from a list of first members. */
  get hasJoined(): boolean {
    return this.#bootstrapped.size === 0;
  }

  /** Returns a group's peer; throws why there is none. */
  node(groupId: number): RaftNode {
    const node = this.#host?.group(groupId);
    if (node !== undefined) return node;
    const failure = this.#failed.get(groupId);
    if (failure !== undefined) throw failure;
    const why = this.#groups.has(groupId)
      ? "it is waiting to be added: call addPeer or addLearners at its leader"
      : "it is not among the groups of this server";
    throw new RheaError("REGION_NOT_FOUND", `group ${groupId} has no peer in this process: ${why}`, {
      details: { regionId: groupId },
    });
  }

  /** A leader calls a peer that is not here yet. */
  onUnknownPeer({ groupId, toPeer }: UnknownPeerMessage): void {
    const group = this.#groups.get(groupId);
    const lifecycle = this.#options.log.group(groupId)?.lifecycle;
    // A destroyed peer may be replaced by a new one. A peer that is in the log but not running has failed, and must
    // stay stopped.
    const mayJoin = lifecycle === undefined ? this.#options.settings.joins : lifecycle.state === "destroyed";
    if (group === undefined || !mayJoin || this.#removing.has(groupId)) return;
    this.#options.logger.log("info", "group joins", { groupId, peerId: toPeer });
    this.#host?.createGroup(this.#groupOptions(group, toPeer, []), { index: 0, term: 0 });
  }

  /**
   * A member that calls a newer peer here shows that this one has missed its removal. Any other sender may belong to
   * another group of the same ID, and must not cost this one its data.
   */
  onNewerPeer({ groupId, fromStore }: UnknownPeerMessage): void {
    const members = this.#host?.group(groupId)?.listPeers() ?? [];
    // A peer that has joined knows no member before its first snapshot.
    if (members.length === 0 || members.some(({ storeId }) => storeId === fromStore)) {
      this.onRemoved(groupId);
      return;
    }
    const advice = "start new members with `join: true`. If this one was removed, empty its directory";
    this.#warnings.log("warn", `ignored a process that has another list of members: ${advice}`, { groupId, fromStore });
  }

  /** This process's peer was removed from a group: it is destroyed here, so that it can be added again as a new one. */
  onRemoved(groupId: number): void {
    const group = this.#groups.get(groupId);
    if (group === undefined || this.#removing.has(groupId)) return;
    this.#removing.add(groupId);
    const { scheduler, removalGraceMs, logger, onFatal } = this.#options;
    logger.log("info", "peer was removed from its group", { groupId });
    scheduler.setTimer(removalGraceMs, () => {
      this.#destroy(group).catch((error: unknown) => onFatal(RheaError.from(error)));
    });
  }

  async #destroy(group: GroupSettings): Promise<void> {
    const { groupId } = group;
    if (this.#host?.group(groupId) === undefined) return; // closed meanwhile
    await this.#host.destroyGroup(groupId, { confVer: 0, version: 0 });
    await this.#clear(groupId);
    this.#bootstrapped.delete(groupId);
    this.#removing.delete(groupId);
    group.onRemoved?.();
  }

  /** Removes what a peer that is gone has left beside the log. */
  async #clear(groupId: number): Promise<void> {
    const { disk, settings } = this.#options;
    await disk.removeTree(this.#snapshotDirectory(groupId));
    await removeFirstMembers(disk, settings.dataDirectory, groupId);
  }

  /** The members that a group starts with, or undefined if it must wait to be added. */
  async #planStart(
    group: GroupSettings,
    lifecycle: GroupLifecycle | undefined,
  ): Promise<{ readonly peerId: number; readonly peers: readonly PeerInfo[] } | undefined> {
    const { groupId } = group;
    const { disk, settings } = this.#options;
    const { dataDirectory } = settings;
    if (lifecycle?.state === "destroyed") {
      await this.#clear(groupId); // the process may have ended in the middle of it
      return undefined;
    }
    let recorded = await readFirstMembers(disk, dataDirectory, groupId);
    if (recorded !== undefined && repeatedId(recorded.map(({ peerId }) => peerId)) !== undefined) {
      recorded = confirmedMembers(settings, group, recorded);
      await writeFirstMembers(disk, dataDirectory, groupId, recorded);
    }
    if (lifecycle !== undefined) return { peerId: lifecycle.peerId, peers: recorded ?? [] };
    if (recorded !== undefined) return { peerId: ownPeer(settings, groupId, recorded).peerId, peers: recorded };
    if (settings.joins) return undefined;
    const advice = "run initRaftServer once if the group is new, or start with `join: true` to be added to it";
    throw new RheaError("INVALID_CONFIG", `raft server: group ${groupId} has not begun in ${dataDirectory}: ${advice}`);
  }

  #groupOptions(group: GroupSettings, peerId: number, peers: readonly PeerInfo[]): GroupOptions {
    const { groupId, stateMachine, snapshots, hasSnapshots } = group;
    const { disk, settings } = this.#options;
    const priority = group.priority ?? peers.find((peer) => peer.peerId === peerId)?.priority;
    const idsOf = (role: PeerInfo["role"]) => peers.filter((peer) => peer.role === role).map((peer) => peer.peerId);
    return {
      groupId,
      peerId,
      stateMachine,
      peers,
      confState: { ...EMPTY_CONF_STATE, voters: idsOf("voter"), learners: idsOf("learner") },
      ...(priority === undefined ? {} : { priority }),
      ...(hasSnapshots
        ? {
            snapshots: {
              ...(typeof snapshots === "object" ? snapshots : {}),
              storage: withOwnAddress(
                fileSnapshotStorage({ disk, directory: this.#snapshotDirectory(groupId) }),
                settings,
              ),
            },
          }
        : {}),
    };
  }

  #snapshotDirectory(groupId: number): string {
    return `${this.#options.settings.dataDirectory}/snapshots/${groupId}`;
  }
}
