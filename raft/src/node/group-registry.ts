/**
 * Creates, looks up and destroys the groups of a raft host, and writes their lifecycle records to the log.
 * `GroupLifecycleHost` documents the methods that groups call.
 *
 * A peer must never lose its vote or its state to a crash. So a new peer sends nothing until its `created` record is
 * durable, and snapshot files are removed only after the `installed` or `destroyed` record that makes them obsolete is
 * durable.
 */
import { InvariantError, RheaError } from "@rhea/common";
import type { StaleDiskCheck } from "../stale-disk/stale-disk-check.js";
import type { Handshaker } from "../transport/handshake.js";
import type { GroupOptions, RaftHostOptions, RaftNode } from "./api.js";
import type { AppendPipeline } from "./append-pipeline.js";
import type { InstalledSnapshot } from "./apply.js";
import type { FastFailover } from "./elections/fast-failover.js";
import type { AwaitedAppend, GroupHost, GroupLifecycleHost } from "./group-host.js";
import { Group } from "./group.js";
import type { HostLoop } from "./host-loop.js";
import {
  appliedAtStart,
  deferredStart,
  createdRecords,
  defaultStart,
  requireDistinctPeers,
  whyAppliedDoesNotFit,
} from "./lifecycle.js";
import { NodeHandle } from "./node-handle.js";
import type { Quiescer } from "./quiesce/quiescer.js";
import { resolveSnapshotOptions } from "./saved-snapshots/snapshot-options.js";
import type { SnapshotStaging } from "./snapshots/snapshot-staging.js";
import type { StoreConditions } from "./store-conditions.js";

export interface GroupRegistryDependencies {
  readonly options: RaftHostOptions;
  readonly loop: HostLoop;
  readonly conditions: StoreConditions;
  readonly quiescer: Quiescer;
  readonly failover: FastFailover;
  readonly staleDisk: StaleDiskCheck;
  readonly staging: SnapshotStaging;
  readonly handshaker: Handshaker;
  readonly appends: AppendPipeline<AwaitedAppend<Group>>;
  readonly groups: Map<number, Group>;
  readonly host: GroupHost<Group>;
}

export class GroupRegistry implements GroupLifecycleHost<Group> {
  /** The public handles. Invariant: the same keys as `deps.groups`, which only this class modifies. */
  readonly #nodes = new Map<number, NodeHandle>();
  readonly #deps: GroupRegistryDependencies;

  constructor(deps: GroupRegistryDependencies) {
    this.#deps = deps;
  }

  node(groupId: number): RaftNode | undefined {
    return this.#nodes.get(groupId);
  }

  nodes(): Iterable<RaftNode> {
    return this.#nodes.values();
  }

  /**
   * Implements `RaftHost.createGroup`. It must stay synchronous, because `MessageRouter` looks the group up right after
   * `onUnknownPeer`.
   */
  create(given: GroupOptions, start?: { readonly index: number; readonly term: number }): RaftNode {
    const { options, loop, quiescer, failover, staleDisk, appends, groups, host } = this.#deps;
    const { groupId, peerId, campaignAtOnce = false } = given;
    if (groups.has(groupId)) throw new RheaError("ALREADY_EXISTS", `group ${groupId} is already running here`);
    requireDistinctPeers(given, options.storeId);
    const snapshots = resolveSnapshotOptions(given);
    const { lifecycle } = options.log.group(groupId) ?? {};
    const created = createdRecords(lifecycle, groupId, peerId, start ?? defaultStart(given));
    const durable = created === undefined ? undefined : options.log.append(created);
    const log = options.log.group(groupId);
    if (log === undefined) throw new InvariantError(`group ${groupId}: the log does not know it after its creation`);
    const applied = appliedAtStart(log, given);
    const mismatch = whyAppliedDoesNotFit(log, applied);
    if (mismatch !== undefined) throw this.markCorrupt(groupId, mismatch);
    const group = new Group(host, { ...given, applied }, log, durable !== undefined, snapshots);
    const node = new NodeHandle(group);
    groups.set(groupId, group);
    this.#nodes.set(groupId, node);
    quiescer.add(group);
    // With lease reads, a restarted peer waits for its election timeout, because a leader may still hold a lease that
    // it granted. A new peer that waits for the stale-disk check is one of a new cluster, which has no leader yet.
    const isDeferred = !staleDisk.mayStart(groupId);
    const mayCampaignEarly = (created === undefined || isDeferred) && options.readOnly !== "leaseBased";
    const begin = (): void => {
      if (mayCampaignEarly) failover.add(group);
      group.start(campaignAtOnce);
    };
    // The core assumes that the log it starts from is durable, but an earlier instance of the peer may still have
    // appends in flight.
    if (isDeferred) staleDisk.deferStart(groupId, deferredStart(group, begin));
    else if (created !== undefined || appends.isIdle) begin();
    else
      void appends.drain().then(() => {
        if (groups.get(groupId) === group) loop.run(deferredStart(group, begin));
      });
    durable?.then(() => group.ready.onCreated(), loop.fail);
    return node;
  }

  /** Implements `RaftHost.destroyGroup`. */
  async destroy(groupId: number, proof: { readonly confVer: number; readonly version: number }): Promise<void> {
    const { options, groups } = this.#deps;
    const group = groups.get(groupId);
    group?.shutdown();
    const { lifecycle, pendingInstall } = options.log.group(groupId) ?? {};
    if (lifecycle === undefined) throw new RheaError("NOT_FOUND", `group ${groupId} is not in this store's log`);
    if (lifecycle.state === "destroyed") return;
    const { confVer, version } = proof;
    await options.log.append([{ kind: "destroyed", groupId, peerId: lifecycle.peerId, confVer, version }]);
    // Its snapshots are removed in the background.
    this.#clearState(group, pendingInstall?.file).catch((error: unknown) => {
      options.logger.log("warn", "cannot remove a peer's snapshots", { groupId, why: RheaError.from(error).message });
    });
  }

  retire(group: Group): void {
    const { conditions, quiescer, failover, staleDisk, groups } = this.#deps;
    quiescer.remove(group);
    failover.remove(group);
    if (groups.get(group.groupId) !== group) return;
    groups.delete(group.groupId);
    this.#nodes.delete(group.groupId);
    staleDisk.drop(group.groupId);
    conditions.setLoading(group.groupId, false);
  }

  markCorrupt(groupId: number, reason: string): RheaError {
    const { options, loop } = this.#deps;
    options.log.append([{ kind: "condemned", groupId, reason }]).catch(loop.fail);
    return new RheaError("CORRUPTION", `group ${groupId}: ${reason}: remove the peer and add a new one`);
  }

  finishInstall(groupId: number, snapshot: Pick<InstalledSnapshot, "staging">): void {
    const { options, loop } = this.#deps;
    options.log.append([{ kind: "installed", groupId }]).then(() => this.discardStaged(snapshot), loop.fail);
  }

  readStaged(file: string): Promise<InstalledSnapshot> {
    return this.#deps.staging.open(file);
  }

  discardStaged({ staging: name }: Pick<InstalledSnapshot, "staging">): void {
    const { options, staging } = this.#deps;
    staging.remove(name).catch((error: unknown) => {
      options.logger.log("warn", "cannot remove a staged snapshot", {
        staging: name,
        why: RheaError.from(error).message,
      });
    });
  }

  forgetStores(storeIds: readonly number[]): void {
    const { staleDisk, handshaker, groups } = this.#deps;
    // With the stale-disk check, incarnations are recorded permanently and store ids are never reused.
    if (staleDisk.isEnabled) return;
    for (const storeId of storeIds) {
      const isMember = [...groups.values()].some(({ members }) => members.onStore(storeId) !== undefined);
      if (!isMember) handshaker.forget(storeId);
    }
  }

  async #clearState(group: Group | undefined, staged: string | undefined): Promise<void> {
    await group?.discard();
    if (staged !== undefined) await this.#deps.staging.remove(staged);
  }
}
