import type { RawNode } from "../core/index.js";
import type { PeerId } from "../core/types.js";
import type { GroupLog } from "../log/api.js";
import type { ChangeOptions, NodeMetrics, NodeStatus, PeerInfo, UserLog } from "./api.js";
import type { GroupHost } from "./group-host.js";
import * as goals from "./members/conf-goals.js";
import type { GroupAdmin } from "./members/group-admin.js";
import type { MemberList } from "./members/membership.js";
import { describeNode, nodeMetrics, type NodeFigures } from "./reports/node-report.js";
import { readUserLog } from "./clients/user-log.js";

/** The calls of a node's users that only pass on or put together: administration, figures, the log. */
export abstract class NodeCalls {
  abstract readonly groupId: number;
  abstract readonly host: Pick<GroupHost<unknown>, "conditions">;
  abstract readonly admin: GroupAdmin;
  abstract readonly members: MemberList;
  abstract readonly log: GroupLog;
  abstract readonly core: RawNode | undefined;
  abstract wake(): void;
  abstract status(): NodeStatus;
  protected abstract figures(): Omit<NodeFigures, "status" | "log">;

  announceCommit(index: number): void {
    if (this.core === undefined) return;
    this.wake();
    this.core.announceCommit(index);
  }

  setLoading(isLoading: boolean): void {
    const { state } = this.status();
    if (state !== "shutting" && state !== "shutdown") this.host.conditions.setLoading(this.groupId, isLoading);
  }

  readCommittedUserLog(index: number): UserLog {
    return readUserLog(this.log, index, this.status().committed);
  }

  metrics(): NodeMetrics {
    return nodeMetrics({ ...this.figures(), status: this.status(), log: this.log });
  }

  describe(): string {
    return describeNode(this.status(), this.metrics());
  }

  addPeer(peer: PeerInfo, options?: ChangeOptions): Promise<void> {
    return this.admin.change((present) => goals.addPeerGoal(present, peer), options);
  }

  removePeer(peerId: PeerId): Promise<void> {
    return this.admin.change((present) => goals.removePeerGoal(present, peerId));
  }

  changePeers(peers: readonly PeerInfo[], options?: ChangeOptions): Promise<void> {
    return this.admin.change((present) => goals.changePeersGoal(present, peers), options);
  }

  resetPeers(peers: readonly PeerInfo[]): Promise<void> {
    return this.admin.resetPeers(peers);
  }

  addLearners(peers: readonly PeerInfo[]): Promise<void> {
    return this.admin.change((present) => goals.addLearnersGoal(present, peers));
  }

  removeLearners(peerIds: readonly PeerId[]): Promise<void> {
    return this.admin.change((present) => goals.removeLearnersGoal(present, peerIds));
  }

  resetLearners(peers: readonly PeerInfo[]): Promise<void> {
    return this.admin.change((present) => goals.resetLearnersGoal(present, peers));
  }

  learnerToFollower(peerId: PeerId, options?: ChangeOptions): Promise<void> {
    return this.admin.change((present) => goals.promoteGoal(present, peerId), options);
  }

  transferLeadershipTo(to: PeerId | "any"): Promise<void> {
    return this.admin.transferLeadershipTo(to);
  }

  listPeers(): readonly PeerInfo[] {
    return this.members.all;
  }

  listAlivePeers(): readonly PeerInfo[] {
    return this.admin.listAlive("voter");
  }

  listAliveLearners(): readonly PeerInfo[] {
    return this.admin.listAlive("learner");
  }
}
