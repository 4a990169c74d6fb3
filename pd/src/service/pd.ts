/**
 * One PD member: registers the RPC handlers, and runs the coordinators while it leads PD's raft group. It serves its
 * own (host) cluster, and guest clusters that share this PD.
 *
 * A new leader first confirms its leadership, so that it reads every committed write. It then loads the metadata, and
 * serves from memory. Stepping down closes the coordinators and their `Records`, so that a handler that is still
 * running cannot write into a later term.
 */
import { RheaError, type Environment, type RpcServer, type TimerHandle, type Caller } from "@rhea/common";
import {
  DRILL_MARK,
  PdMethods,
  RevocationList,
  type ClusterInfoResponseInit,
  type GuestsResponseInit,
  type PdGuestRecord,
  type PdLoss,
  type Revocation,
} from "@rhea/proto";
import { identityFromProto, type ClusterSettings } from "../cluster/index.js";
import { isOutdated, type MemberRegistry, type MemberWithUuid } from "../members/index.js";
import { Records, type MetadataStore, type PersistedState } from "../metadata/index.js";
import type { Plugins } from "../plugins/index.js";
import { serveTimestamps } from "../timestamps/index.js";
import { reinitializeStore } from "./reinitialize.js";
import { allocId, bootstrap, configFor, putStore, setClusterConfig, setRestore } from "./cluster-api.js";
import { guardCluster, requireCluster, type RequestWithHeader, type ServedClusters } from "./cluster-guard.js";
import { Coordinator } from "./coordinator.js";
import type { Guest } from "./guest.js";
import { Guests } from "./guests.js";
import { serveHeartbeats } from "./heartbeats.js";
import { initCluster, requireInitialized, withInitMode, type InitMode } from "./init.js";
import { addMember, announceMember, getMembers, removeMember, transferPdLeader } from "./members-api.js";
import { waitForNewLeader } from "./new-leader-wait.js";
import { addOperation, cancelOperation, listOperations } from "./operations-api.js";
import { rebuildRecords } from "./rebuild-api.js";
import { announceStore, commitRecovery, locateStores } from "./recovery-api.js";
import { getRegion, placeKeyspace, scanRegions } from "./regions-api.js";
import {
  cancelDrain,
  drainStore,
  evictLeaders,
  getStores,
  removeStore,
  reportDiskLost,
  setStoreLabels,
} from "./stores-api.js";
import { raiseTimestamps, takeTimestamps } from "./timestamps-api.js";
import { changeUser, getUsage, userOf } from "./users-api.js";

/**
 * A cluster that has served for longer is not closed for the stores of another, which may only have a wrong address.
 */
const NEW_CLUSTER_MS = 3_600_000;

/** How a PD member is set up. */
export interface PdOptions extends Pick<Environment, "clock" | "scheduler" | "logger"> {
  readonly clusterId: number;
  /** Clusters of which the metadata may be a copy: such a copy adopts this cluster's id. Default none. */
  readonly copyOf?: readonly number[];
  /** This member's current identity and address. */
  readonly self: () => MemberWithUuid;
  readonly registry: MemberRegistry;
  /** The process's settings, which SetClusterConfig overrides. */
  readonly settings: ClusterSettings;
  readonly metadata: MetadataStore;
  /** The revocations in the metadata at the start. Default none. */
  readonly revocations?: readonly Revocation[] | undefined;
  /** Default none. */
  readonly plugins?: Plugins | undefined;
  /** Called when the cluster's log level changes; "" means the process's own. */
  readonly onLogLevel?: (level: string) => void;
  /** Treat empty metadata as lost instead of as a first start. Default false. */
  readonly beginsWithoutRecords?: boolean;
  /** Whether `clusterId` was not configured, so that stores with another may be this PD's own. Default false. */
  readonly hasRandomId?: boolean;
  /** Default: empty metadata is a new cluster's, and a wait that has begun goes on. */
  readonly init?: InitMode | undefined;
  /** A cluster that this member bootstraps refuses clients until a restore has finished. Default false. */
  readonly awaitRestore?: boolean | undefined;
  /** Announces this member's address, because it has no leader or its record is outdated. */
  readonly announce?: () => void;
  /** Asks an unknown member whether it belongs to an existing PD, in which case this member must stop. */
  readonly probeMember?: (address: string) => void;
  /** Called periodically with the guests' CAs, by cluster id. */
  readonly trustGuests?: (authorities: ReadonlyMap<number, string>) => void;
  /**
   * Throws INVALID_ARGUMENT unless the text is CAs in PEM that do not conflict with those of the host and the other
   * guests. Absent where there is no TLS.
   */
  readonly checkAuthorities?: ((pem: string, ofGuests: readonly string[]) => void) | undefined;
}

/** Whether a member serves, and why not. */
export type Readiness = { readonly isReady: true } | { readonly isReady: false; readonly reason: string };

export interface Pd {
  /** Registers all methods; before the server listens. */
  serve(server: RpcServer): void;
  /** Whether the caller's cluster has revoked its certificate. */
  isRevoked(caller: Caller): boolean;
  /** The host cluster's coordinator; undefined while this member does not lead. */
  readonly leading: Coordinator | undefined;
  /** The other clusters that it serves; none while it does not lead. */
  readonly guests: readonly Pick<Guest, "clusterId" | "coordinator">[];
  /** It leads, or is a voter in contact with the leader. */
  readonly readiness: Readiness;
  /** Resolves when this member is ready for the first time, or rejects when it is closed first. */
  untilReady(): Promise<void>;
  /** Rechecks readiness after a change of the leader or configuration. */
  onGroupChange(): void;
  /** Stops leading and writes what is queued. The metadata store stays open: it is the caller's. */
  close(): Promise<void>;
}

/** After a failed take-over it is tried again after this long, ms. */
const RETRY_MS = 100;
/** How often a member polls its applied metadata. */
const POLL_MS = 500;
/** A leader announces itself to unreachable members once in this many polls. */
const POLLS_PER_ANNOUNCEMENT = 6;

/** Makes a PD member and begins to follow its metadata region's leadership. */
export function createPd(options: PdOptions): Pd {
  return new PdMember(options);
}

class PdMember implements Pd {
  readonly #options: PdOptions;
  readonly #waiting: { resolve: () => void; reject: (error: RheaError) => void }[] = [];
  #leading: Coordinator | undefined;
  /** Present with {@link PdMember.#leading}. */
  #guests: Guests | undefined;
  /** The metadata accessor of the current leadership. */
  #records: Records | undefined;
  /** Incremented on every leadership change, which invalidates a takeover in progress. */
  #leaderEpoch = 0;
  #retry: TimerHandle | undefined;
  #pollTimer: TimerHandle | undefined;
  #logLevel = "";
  /** The host's, as applied here. A follower serves guests nothing but the leader's address. */
  #revocations: RevocationList;
  /** The address of an unknown member to probe at the next poll; empty if none. */
  #unknownMember = "";
  #polls = 0;
  #isClosed = false;

  constructor(options: PdOptions) {
    this.#options = options;
    this.#revocations = new RevocationList(options.revocations);
    this.#schedulePoll();
    options.metadata.onLeadership((isLeader) => this.#onLeadership(isLeader));
  }

  get leading(): Coordinator | undefined {
    return this.#leading;
  }

  get guests(): readonly Guest[] {
    return this.#guests?.all() ?? [];
  }

  isRevoked(caller: Caller): boolean {
    const applied = caller.clusterId === this.#options.clusterId ? this.#revocations : undefined;
    return (this.#coordinatorOf(caller.clusterId)?.config.revocations ?? applied)?.revokes(caller) === true;
  }

  get readiness(): Readiness {
    if (this.#leading !== undefined) return { isReady: true };
    const { group } = this.#options.metadata;
    const { memberId } = this.#options.self();
    const peer = group.peers().find((one) => one.memberId === memberId);
    if (peer === undefined) return { isReady: false, reason: "waiting to join PD" };
    if (!peer.isVoter) return { isReady: false, reason: "catching up as a learner" };
    if (group.leaderId === 0) return { isReady: false, reason: "has no contact with a leader" };
    return group.leaderId === memberId ? { isReady: false, reason: "is about to lead" } : { isReady: true };
  }

  untilReady(): Promise<void> {
    if (this.readiness.isReady) return Promise.resolve();
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  onGroupChange(): void {
    if (this.#waiting.length > 0 && this.readiness.isReady)
      for (const { resolve } of this.#waiting.splice(0)) resolve();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#leaderEpoch++;
    this.#retry?.cancel();
    this.#pollTimer?.cancel();
    const closing = new RheaError("SHUTTING_DOWN", `PD ${this.#options.self().name} is shutting down`);
    for (const { reject } of this.#waiting.splice(0)) reject(closing);
    const [coordinator, guests] = [this.#leading, this.#guests];
    this.#leading = this.#guests = undefined;
    if (coordinator === undefined) return;
    try {
      // A guest's failed flush is ignored, because its stores report their regions again.
      await Promise.allSettled((guests?.coordinators() ?? []).map(({ writeBehind }) => writeBehind.flush()));
      await coordinator.writeBehind.flush();
    } finally {
      coordinator.close({ code: "PD_NOT_LEADER", message: closing.message });
      await guests?.close(closing.message);
    }
  }

  serve(unguarded: RpcServer): void {
    const { clock, clusterId, awaitRestore } = this.#options;
    const served = this.#servedClusters();
    const server = guardCluster(unguarded, served);
    const m = PdMethods;
    const leading = (id: number) => this.#requireLeading(id);
    const onThrown = (coordinator: Coordinator, thrown: unknown) => this.#onCoordinatorError(coordinator, thrown);
    server.unary(m.ClusterInfo, (request, { caller }) =>
      this.#handleAlways(request, (pd) => this.#clusterInfo(pd, caller)),
    );
    server.unary(m.AddGuest, (request, { caller }) => this.#onGuests(request, (all) => all.add(request, caller)));
    server.unary(m.RemoveGuest, (request) => this.#onGuests(request, (all) => all.remove(request)));
    server.unary(m.ListGuests, (request) => this.#onGuests(request));
    server.unary(m.SetClusterConfig, (request, { caller }) =>
      this.#handle(request, (pd) => setClusterConfig(pd, request, caller, clock.wallMs())),
    );
    server.unary(m.ChangeUser, (request) => this.#handle(request, (pd) => changeUser(pd, request, clock.wallMs())));
    server.unary(m.GetUsage, (request, { caller }) => this.#handle(request, (pd) => getUsage(pd, caller)));
    server.unary(m.Bootstrap, (request) =>
      this.#handle(request, (pd) => bootstrap(pd, request, clock.wallMs(), pd.clusterId === clusterId && awaitRestore)),
    );
    server.unary(m.SetRestore, (request) => this.#handle(request, (pd) => setRestore(pd, request, clock.wallMs())));
    server.unary(m.ClaimRestore, (request) =>
      this.#handle(request, async (pd) => ({ epoch: await pd.restoreGate.claim(request) })),
    );
    server.unary(m.RaiseTimestamps, (request) => this.#handle(request, (pd) => raiseTimestamps(pd, request)));
    server.unary(m.AllocId, (request) => this.#handle(request, (pd) => allocId(pd, request)));
    server.unary(m.PutStore, (request) =>
      this.#withConfirmedRefusal(request, () => this.#handleWithRecords(request, (pd) => putStore(pd, request))),
    );
    server.unary(m.InitCluster, (request) => this.#handleWithRecords(request, initCluster));
    unguarded.stream(m.Heartbeats, (stream) => serveHeartbeats(stream, served, leading, onThrown));
    unguarded.stream(m.Timestamps, (stream) =>
      serveTimestamps(stream, async (request, isWanted) => {
        await requireCluster(request, stream.caller, served);
        return this.#handle(request, (pd) => takeTimestamps(pd, request.count, isWanted));
      }),
    );
    server.unary(m.GetRegion, (request, { caller }) => this.#handle(request, (pd) => getRegion(pd, request, caller)));
    server.unary(m.ScanRegions, (request, { caller }) =>
      this.#handle(request, (pd) => scanRegions(pd, request, caller)),
    );
    server.unary(m.PlaceKeyspace, (request) => this.#handle(request, (pd) => placeKeyspace(pd, request)));
    server.unary(m.GetStores, (request, { caller }) =>
      this.#handleAlways(request, (pd) => getStores(pd, request, caller)),
    );
    server.unary(m.DrainStore, (request) => this.#handle(request, (pd) => drainStore(pd, request)));
    server.unary(m.CancelDrain, (request) => this.#handle(request, (pd) => cancelDrain(pd, request)));
    server.unary(m.RemoveStore, (request) => this.#handle(request, (pd) => removeStore(pd, request)));
    server.unary(m.ReportDiskLost, (request) => this.#handle(request, (pd) => reportDiskLost(pd, request)));
    server.unary(m.BeginAnew, (request) => this.#handle(request, (pd) => reinitializeStore(pd, request)));
    server.unary(m.AnnounceStore, (request) => this.#handleAlways(request, (pd) => announceStore(pd, request)));
    server.unary(m.LocateStores, (request) => this.#handleAlways(request, locateStores));
    server.unary(m.CommitRecovery, (request) => this.#handleAlways(request, (pd) => commitRecovery(pd, request)));
    server.unary(m.EvictLeaders, (request) => this.#handle(request, (pd) => evictLeaders(pd, request)));
    server.unary(m.SetStoreLabels, (request) => this.#handle(request, (pd) => setStoreLabels(pd, request)));
    server.unary(m.AddOperation, async (request) => {
      await this.#handle(request, (pd) => waitForNewLeader(pd, request, this.#options.scheduler));
      return this.#handle(request, (pd) => addOperation(pd, request));
    });
    server.unary(m.ListOperations, (request) => this.#handle(request, (pd) => listOperations(pd, request)));
    server.unary(m.CancelOperation, (request) => this.#handle(request, (pd) => cancelOperation(pd, request)));
    server.unary(m.RebuildRecords, (request) => this.#handleAlways(request, (pd) => rebuildRecords(pd, request)));
    this.#serveMembers(server);
  }

  #serveMembers(server: ReturnType<typeof guardCluster>): void {
    const { registry } = this.#options;
    const m = PdMethods;
    server.unary(m.AddMember, (request) =>
      this.#withConfirmedRefusal(request, () => this.#handleAlways(request, (pd) => addMember(pd, request))),
    );
    server.unary(m.GetMembers, (request) => this.#handleAlways(request, (pd) => getMembers(pd)));
    server.unary(m.RemoveMember, (request) => this.#handleAlways(request, (pd) => removeMember(pd, request)));
    server.unary(m.TransferPdLeader, (request) => this.#handleAlways(request, (pd) => transferPdLeader(pd, request)));
    server.unary(m.AnnounceMember, (request) => {
      const context = {
        registry,
        leading: this.#leading,
        onUnknownMember: (address: string) => (this.#unknownMember = address),
      };
      return this.#withConfirmedRefusal(request, () => announceMember(context, request));
    });
  }

  #servedClusters(): ServedClusters {
    return {
      hostId: this.#options.clusterId,
      guest: (id) => this.#guestRecord(id),
      onOtherCluster: async (id, store) => {
        const host = this.#leading;
        if (host === undefined || this.#options.hasRandomId !== true) return;
        if (host.isBootstrapped && this.#options.clock.wallMs() - host.bootstrappedAtMs > NEW_CLUSTER_MS) return;
        // A restore replaces a cluster on purpose, and the stores of a former guest have another id anyway.
        const { restore, restoredFrom } = host.restoreGate.state;
        if (this.#options.awaitRestore === true || restore !== null || restoredFrom !== "") return;
        if ((await host.records.guests()).length === 0) await host.loss.noteOtherCluster(id, identityFromProto(store));
      },
    };
  }

  /** A follower knows guests by its records, so that it can tell them where the leader is. */
  async #guestRecord(clusterId: number): Promise<PdGuestRecord | undefined> {
    if (this.#guests !== undefined) return this.#guests.recordOf(clusterId);
    const guests = await new Records(this.#options.metadata).guests();
    return guests.find((guest) => guest.clusterId === clusterId && !guest.removed);
  }

  /** Applies `change`, if given, and responds with the list of guests. */
  #onGuests(request: RequestWithHeader, change?: (guests: Guests) => Promise<void>): Promise<GuestsResponseInit> {
    return this.#handleAlways(request, async () => {
      const guests = this.#guests;
      if (guests === undefined) throw this.#notLeader();
      if (change !== undefined) await change(guests).then(() => this.#trustGuests());
      return { guests: guests.list() };
    });
  }

  async #trustGuests(): Promise<void> {
    const { metadata, trustGuests } = this.#options;
    trustGuests?.(await new Records(metadata).guestAuthorities());
  }

  /**
   * What a guest's coordinator throws ends that coordinator. The host's ends the process: PD's members depend on it.
   */
  #onCoordinatorError(coordinator: Coordinator, thrown: unknown): void {
    if (coordinator.clusterId === this.#options.clusterId) throw thrown;
    const guest = this.#guests?.get(coordinator.clusterId);
    if (guest?.coordinator === coordinator) guest.fail(thrown);
  }

  /**
   * Refusing an identity stops that process, and a deposed leader may have stale records. So leadership is confirmed
   * before refusing.
   */
  async #withConfirmedRefusal<T>(request: RequestWithHeader, admit: () => T | Promise<T>): Promise<T> {
    const { metadata } = this.#options;
    const serving = () => this.#coordinatorOf(request.header?.clusterId ?? 0);
    const leading = serving();
    try {
      return await admit();
    } catch (refusal) {
      const { code } = RheaError.from(refusal);
      if (leading === undefined || (code !== "STALE_IDENTITY" && code !== "DISK_LOST")) throw refusal;
      await this.#handleAlways(request, () => metadata.confirmLeadership());
      throw metadata.isLeader && serving() === leading ? refusal : this.#notLeader();
    }
  }

  /** As {@link PdMember.#handleWithRecords}, for a cluster that has been initialized; else NOT_BOOTSTRAPPED. */
  #handle<T>(request: RequestWithHeader, work: (coordinator: Coordinator) => T | Promise<T>): Promise<T> {
    return this.#handleWithRecords(request, (coordinator) => {
      requireInitialized(coordinator);
      return work(coordinator);
    });
  }

  /** As {@link PdMember.#handleAlways}, by a PD that has its records; else PD_RECORDS_LOST. */
  #handleWithRecords<T>(request: RequestWithHeader, work: (coordinator: Coordinator) => T | Promise<T>): Promise<T> {
    return this.#handleAlways(request, async (coordinator) => {
      coordinator.loss.requireRecords();
      const response = await work(coordinator);
      coordinator.loss.requireRecords(); // a loss may have been detected meanwhile, and then no id may be returned
      return response;
    });
  }

  /**
   * Runs a handler on the request's coordinator, even if the metadata is lost. Losing leadership meanwhile gives
   * PD_NOT_LEADER.
   */
  async #handleAlways<T>(
    { header }: RequestWithHeader,
    work: (coordinator: Coordinator) => T | Promise<T>,
  ): Promise<T> {
    try {
      return await work(this.#requireLeading(header?.clusterId ?? 0));
    } catch (thrown) {
      const error = RheaError.from(thrown);
      if (error.code !== "NOT_LEADER" && error.code !== "LEADER_NOT_AVAILABLE") throw error;
      throw this.#notLeader(error);
    }
  }

  #coordinatorOf(clusterId: number): Coordinator | undefined {
    return clusterId === this.#options.clusterId ? this.#leading : this.#guests?.get(clusterId)?.coordinator;
  }

  #requireLeading(clusterId: number): Coordinator {
    const coordinator = this.#coordinatorOf(clusterId);
    if (coordinator !== undefined) return coordinator;
    const problem = this.#guests?.get(clusterId)?.problem ?? "";
    if (problem === "") throw this.#notLeader();
    throw new RheaError("UNAVAILABLE", `PD failed to serve cluster ${clusterId}, and tries again: ${problem}`);
  }

  #notLeader(cause?: RheaError): RheaError {
    const { metadata, self } = this.#options;
    const { name } = self();
    const address = metadata.isLeader ? "" : metadata.leaderAddress;
    const hint = metadata.isLeader
      ? "is about to lead, try again"
      : address === ""
        ? "no leader is known"
        : `ask ${address}`;
    return new RheaError("PD_NOT_LEADER", `PD ${name} is not the leader: ${hint}`, {
      cause,
      details: address === "" ? {} : { leader: { peerId: 0, storeId: 0, address } },
    });
  }

  #clusterInfo(coordinator: Coordinator, caller: Caller | undefined): ClusterInfoResponseInit {
    const { clusterId } = coordinator;
    return {
      clusterId,
      hostClusterId: coordinator === this.#leading ? 0 : this.#options.clusterId,
      bootstrapped: coordinator.isBootstrapped,
      bootstrappedAt: coordinator.bootstrappedAtMs,
      awaitsStores: coordinator.awaitsStores(),
      featureLevel: coordinator.featureLevel(),
      members: coordinator.members.list(),
      config: configFor(coordinator, caller),
      user: userOf(coordinator, caller),
      version: this.#options.self().version,
      loss: coordinator.loss.state ?? null,
      ...coordinator.restoreGate.effective,
    };
  }

  #onLeadership(isLeader: boolean): void {
    // No need to wait: raft puts what is in progress before the first entry of a later term, or drops it.
    void this.#stepDown();
    if (isLeader && !this.#isClosed) void this.#takeOver(this.#leaderEpoch);
  }

  /** Reloads the metadata into a new coordinator, within the same raft term. */
  async #reload(): Promise<void> {
    const written = this.#stepDown();
    const leaderEpoch = this.#leaderEpoch;
    await written;
    if (leaderEpoch === this.#leaderEpoch && this.#options.metadata.isLeader && !this.#isClosed)
      await this.#takeOver(leaderEpoch);
  }

  /** Resolves when the writes that it has begun have ended. */
  async #stepDown(): Promise<void> {
    this.#leaderEpoch++;
    this.#retry?.cancel();
    let guestsWritten: Promise<void> | undefined;
    if (this.#leading !== undefined) {
      const message = `PD ${this.#options.self().name} is no longer the leader`;
      this.#options.logger.log("info", "lost PD leadership", {});
      this.#leading.close({ code: "PD_NOT_LEADER", message });
      guestsWritten = this.#guests?.close(message);
      this.#leading = this.#guests = undefined;
    }
    await Promise.all([this.#records?.close(), guestsWritten]);
  }

  async #takeOver(leaderEpoch: number): Promise<void> {
    const { metadata, self, clusterId, copyOf = [], settings, clock, scheduler, logger } = this.#options;
    const records = (this.#records = new Records(metadata));
    try {
      await metadata.confirmLeadership();
      const loaded = await withInitMode(records, await records.load(clock.monotonicMs()), this.#options);
      const guests = await records.guests();
      const loss = this.#initialLoss(loaded);
      if (loss !== undefined) await records.saveLoss(loss);
      let persisted = loss === undefined ? loaded : { ...loaded, loss };
      if (leaderEpoch !== this.#leaderEpoch) return;
      const recorded = persisted.bootstrap?.clusterId ?? clusterId;
      if (persisted.bootstrap !== undefined && copyOf.includes(recorded)) {
        // With the original's beginnings, the copy's backups would pass for those of its successor.
        const restoredFrom = persisted.bootstrap.restoredFrom === DRILL_MARK ? DRILL_MARK : "";
        persisted = { ...persisted, bootstrap: { ...persisted.bootstrap, clusterId, restoredFrom } };
        await records.saveBootstrap({ ...persisted.bootstrap });
        logger.log("info", "this copy of a cluster is now a separate cluster", { clusterId, copyOf: recorded });
        if (leaderEpoch !== this.#leaderEpoch) return;
      } else if (recorded !== clusterId) {
        logger.log("error", "the metadata belongs to another cluster: check clusterId and dataDir", {
          clusterId,
          recorded,
        });
        return;
      }
      this.#leading = new Coordinator({
        clusterId,
        settings,
        records,
        persisted,
        group: metadata.group,
        self,
        clock,
        scheduler,
        logger,
        plugins: this.#options.plugins,
        guests: () => this.#guests,
        onRecordsReplaced: () => void this.#reload(),
      });
      this.#guests = new Guests({ ...this.#options, host: this.#leading }, guests);
      logger.log("info", "PD leads", { stores: persisted.stores.length, regions: persisted.regions.length });
      this.#leading.members.step();
      this.onGroupChange();
    } catch (thrown) {
      if (leaderEpoch !== this.#leaderEpoch) return;
      const error = RheaError.from(thrown);
      logger.log("warn", "taking over PD leadership failed, retrying", { code: error.code, error: error.message });
      this.#retry = scheduler.setTimer(RETRY_MS, () => void this.#takeOver(leaderEpoch));
    }
  }

  #initialLoss({ bootstrap: bootstrapRecord, loss }: PersistedState): PdLoss | undefined {
    if (this.#options.beginsWithoutRecords !== true || bootstrapRecord !== undefined || loss !== undefined)
      return undefined;
    const since = Math.floor(this.#options.clock.wallMs());
    return {
      since,
      evidence: "it was started empty because its data was gone",
      rebuiltAt: 0,
      whole: false,
      storesClusterId: 0,
    };
  }

  #schedulePoll(): void {
    this.#pollTimer = this.#options.scheduler.setTimer(POLL_MS, () => {
      this.#pollRecords().catch((thrown: unknown) => {
        this.#options.logger.log("warn", "PD's records could not be read", { error: RheaError.from(thrown).message });
      });
      if (!this.#isClosed) this.#schedulePoll();
    });
  }

  /**
   * What every member takes from the records as applied here: where the others are, the guests' CAs, revocations and
   * the log level.
   */
  async #pollRecords(): Promise<void> {
    const { metadata, registry, self, onLogLevel, announce, probeMember } = this.#options;
    this.onGroupChange();
    if (this.#unknownMember !== "") probeMember?.(this.#unknownMember);
    this.#unknownMember = "";
    // An unreachable member may have lost its disk and founded a second PD. The announcement tells it that this one
    // exists.
    const hasUnreachableMember = this.#leading?.members.list().some(({ healthy }) => !healthy) === true;
    if (metadata.group.leaderId === 0 || (hasUnreachableMember && this.#polls++ % POLLS_PER_ANNOUNCEMENT === 0))
      announce?.();
    if (!metadata.group.isLoaded) return;
    const records = new Records(metadata);
    const members = await records.members();
    const { logLevel, revocations } = await records.config();
    this.#revocations = this.#revocations.with(revocations?.list);
    registry.learn(members);
    await this.#trustGuests();
    const own = self();
    const recorded = members.find(({ memberId }) => memberId === own.memberId);
    const isCurrent = recorded !== undefined && !isOutdated(recorded, own);
    if (!isCurrent && this.#leading === undefined) announce?.();
    if ((logLevel ?? "") === this.#logLevel) return;
    this.#logLevel = logLevel ?? "";
    onLogLevel?.(this.#logLevel);
  }
}
