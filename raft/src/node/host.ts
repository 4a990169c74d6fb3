/** The host: puts together the turn that serves all groups of a process, time, and the ways to other processes. */
import { InvariantError, RheaError, seldomLogger, type Logger, type RpcServer } from "@rhea/common";
import { isCommitAnnouncement } from "../core/message.js";
import type { Message } from "../core/types.js";
import { Admission, type ListedStore, type WaitingGroup } from "../stale-disk/stale-disk-check.js";
import { IdentityBook } from "../transport/handshake.js";
import { Inbound } from "../transport/inbound.js";
import { addressBook } from "./messages/addresses.js";
import type { DiskSpace, GroupOptions, HostLimits, HostStats, RaftHost, RaftHostOptions, RaftNode } from "./api.js";
import type { InstalledSnapshot } from "./apply.js";
import { CampaignPacer } from "./elections/campaign-limiter.js";
import { Conditions } from "./store-conditions.js";
import { addCliService } from "./members/admin-server.js";
import { Group } from "./group.js";
import type { AwaitedAppend, GroupHost } from "./group-host.js";
import { DiskWatch } from "./disk-stall-detector.js";
import { describeHost } from "./reports/host-report.js";
import { handOverLeaders } from "./elections/leader-transfer.js";
import { appliedAtStart, beginsLate, createdRecords, defaultStart, whyAppliedDoesNotFit } from "./lifecycle.js";
import { resolveLimits } from "./limits.js";
import { knownMembers } from "./members/known-members.js";
import { Links } from "./messages/links.js";
import { LogNews } from "./messages/log-position-gossip.js";
import { Receiving } from "./messages/message-router.js";
import { QuietGroups } from "./quiesce/quiescer.js";
import { ProposalBudget } from "./clients/proposal-budget.js";
import { SaveSlots } from "./saved-snapshots/save-slots.js";
import { NO_DESCRIPTION, post } from "./messages/sending.js";
import { resolveSnapshotOptions } from "./saved-snapshots/snapshot-options.js";
import { SnapshotSchedule } from "./saved-snapshots/snapshot-schedule.js";
import { snapshotJob } from "./snapshots/snapshot-job.js";
import { SnapshotReceiver } from "./snapshots/snapshot-receiver.js";
import { SnapshotSender } from "./snapshots/snapshot-sender.js";
import { SnapshotStaging } from "./snapshots/snapshot-staging.js";
import { StoreLoads } from "./messages/store-loads.js";
import { Succession } from "./elections/fast-failover.js";
import { Ticks } from "./ticks.js";
import { Turn } from "./ready-cycle.js";
import { TurnLog } from "./append-pipeline.js";

/** Makes a host. Nothing happens before {@link RaftHost.start}. */
export function createRaftHost(options: RaftHostOptions): RaftHost {
  return new Host(options);
}

class Host implements RaftHost, GroupHost<Group> {
  readonly options: RaftHostOptions;
  readonly limits: HostLimits;
  tick = 0;
  nowMs: number;
  isDiskStalled = false;
  readonly proposalBudget: ProposalBudget;
  readonly loads = new StoreLoads();
  readonly saveSlots: SaveSlots;
  readonly snapshotSchedule: SnapshotSchedule;
  readonly conditions: Conditions;
  readonly #logger: Logger;
  readonly #resolve: (storeId: number) => string | undefined;
  readonly #identities: IdentityBook;
  readonly #staging: SnapshotStaging;
  readonly #inbound: Inbound;
  readonly #links: Links;
  readonly #receiving: Receiving;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  readonly #turn: Turn;
  readonly #turnLog: TurnLog<AwaitedAppend<Group>>;
  readonly #ticks: Ticks;
  readonly #succession: Succession;
  readonly #quiet: QuietGroups;
  readonly #pacer = new CampaignPacer();
  readonly #disk: DiskWatch;
  readonly #admission: Admission;
  readonly #logNews: LogNews;
  readonly #groups = new Map<number, Group>();
  #isScheduled = false;
  /** The next turn sends the digests of resting groups. */
  #owesDigests = false;
  #state: "new" | "running" | "closed" = "new";
  #readRounds = 0;
  readonly #onError = (error: unknown): void => this.#fatal(RheaError.from(error));

  constructor(options: RaftHostOptions) {
    const { clusterId, storeId, incarnation, bootNonce, featureLevel, log, disk, clock, scheduler, rng } = options;
    this.options = options;
    this.limits = resolveLimits(options.limits);
    this.nowMs = clock.monotonicMs();
    const { maxPendingProposalsPerProcess, maxProposalBytesPerProcess } = this.limits;
    this.proposalBudget = new ProposalBudget(maxPendingProposalsPerProcess, maxProposalBytesPerProcess);
    this.saveSlots = new SaveSlots(this.limits.maxSnapshotSaves);
    this.snapshotSchedule = new SnapshotSchedule({ clock, scheduler, rng });
    this.#logger = options.logger;
    const logger = seldomLogger(options.logger, clock); // for what other stores can cause
    const { address = "", admission } = options;
    const durableFrame = (): number | undefined => admission && (admission.durableFrame?.() ?? log.durableFrame?.());
    const local = { clusterId, storeId, incarnation, bootNonce, featureLevel, address, durableFrame };
    this.#identities = new IdentityBook(local, admission?.lives, options.storeName);
    const groups = (): Iterable<Group> => this.#groups.values();
    this.#resolve = addressBook(options, this.#identities, groups);
    this.#staging = new SnapshotStaging(disk, options.snapshotDirectory, incarnation);
    this.#turnLog = new TurnLog(log, (awaited) => this.#onDurable(awaited), this.#onError);
    this.#links = this.#createLinks();
    this.conditions = new Conditions({
      links: this.#links,
      storeId,
      activeWithinMs: this.limits.tickMs * this.limits.electionTicks,
      groups,
      schedule: () => this.#schedule(),
    });
    this.#admission = this.#createAdmission(logger);
    this.#quiet = new QuietGroups({ limits: this.limits, links: this.#links, tick: () => this.tick });
    this.#turn = this.#createTurn();
    const { tickMs, electionTicks } = this.limits;
    this.#logNews = new LogNews({ admission, storeId, tickMs, links: this.#links, groups, durableFrame });
    this.#disk = new DiskWatch(electionTicks, tickMs);
    this.#ticks = new Ticks({ clock, scheduler, tickMs, onTick: (isLate) => this.#runNow(() => this.#onTick(isLate)) });
    this.#succession = this.#createSuccession();
    this.#receiving = this.#createReceiving();
    this.#inbound = this.#createInbound(logger);
    this.#sender = this.#createSnapshotSender(logger);
    this.#receiver = this.#createSnapshotReceiver(logger);
  }

  // --- RaftHost ---

  addServices(server: RpcServer, { cli = true, membersBy }: Parameters<RaftHost["addServices"]>[1] = {}): void {
    this.#inbound.addTo(server);
    this.#receiver.addTo(server);
    this.#admission.addTo(server);
    if (!cli) return;
    addCliService(server, {
      group: (groupId) => this.#groups.get(groupId),
      describeGroup: (groupId) => this.options.describeGroup?.(groupId),
      resolve: this.#resolve,
      membersBy,
    });
  }

  start(): void {
    if (this.#state !== "new") return;
    this.#state = "running";
    const pending = new Set<string>();
    for (const { pendingInstall } of this.options.log.groups()) if (pendingInstall) pending.add(pendingInstall.file);
    this.#staging.clean(pending).catch(this.#onError);
    this.#ticks.start();
    this.#admission.start();
    if (this.#turn.hasWork) this.#schedule();
  }

  createGroup(options: GroupOptions, start?: { readonly index: number; readonly term: number }): RaftNode {
    const { groupId, peerId, campaignAtOnce = false } = options;
    if (this.#groups.has(groupId)) throw new RheaError("ALREADY_EXISTS", `group ${groupId} is already running here`);
    const snapshots = resolveSnapshotOptions(options);
    const { lifecycle } = this.options.log.group(groupId) ?? {};
    const created = createdRecords(lifecycle, groupId, peerId, start ?? defaultStart(options));
    const durable = created === undefined ? undefined : this.options.log.append(created);
    const log = this.options.log.group(groupId);
    if (log === undefined) throw new InvariantError(`group ${groupId}: the log does not know it after its creation`);
    const applied = appliedAtStart(log, options);
    const misfit = whyAppliedDoesNotFit(log, applied);
    if (misfit !== undefined) throw this.condemn(groupId, misfit);
    const group = new Group(this, { ...options, applied }, log, durable !== undefined, snapshots);
    this.#groups.set(groupId, group);
    this.#quiet.add(group);
    // With lease reads a peer keeps what it may have promised to a leader before the restart: it waits for its timeout.
    const mayHurry = created === undefined && this.options.readOnly !== "leaseBased";
    const begin = (): void => {
      if (mayHurry) this.#succession.add(group);
      group.start(campaignAtOnce);
    };
    // The core takes what it finds in the log for durable; an earlier life of the peer may still have some of it on its way to the disk.
    if (!this.#admission.mayBegin(groupId)) this.#admission.hold(groupId, beginsLate(group, begin));
    else if (created !== undefined || this.#turnLog.isIdle) begin();
    else
      void this.#turnLog.settle().then(() => {
        if (this.#groups.get(groupId) === group) this.#runNow(beginsLate(group, begin));
      });
    durable?.then(() => group.onCreated(), this.#onError);
    return group;
  }

  group(groupId: number): RaftNode | undefined {
    return this.#groups.get(groupId);
  }

  groups(): Iterable<RaftNode> {
    return this.#groups.values();
  }

  async destroyGroup(groupId: number, proof: { readonly confVer: number; readonly version: number }): Promise<void> {
    const group = this.#groups.get(groupId);
    group?.shutdown();
    const { lifecycle, pendingInstall } = this.options.log.group(groupId) ?? {};
    if (lifecycle === undefined) throw new RheaError("NOT_FOUND", `group ${groupId} is not in this store's log`);
    if (lifecycle.state === "destroyed") return;
    const { confVer, version } = proof;
    await this.options.log.append([{ kind: "destroyed", groupId, peerId: lifecycle.peerId, confVer, version }]);
    // What is left of its state nobody waits for.
    this.#clearState(group, pendingInstall?.file).catch((error: unknown) => {
      this.#logger.log("warn", "cannot remove a peer's snapshots", { groupId, why: RheaError.from(error).message });
    });
  }

  admit(): void {
    this.#admission.accept();
  }

  meet(stores: readonly ListedStore[]): void {
    this.#admission.meet(stores);
  }

  waitingGroups(): readonly WaitingGroup[] {
    return this.#admission.waiting();
  }

  transferAllLeaders(timeoutMs: number): Promise<void> {
    const { clock, scheduler } = this.options;
    const { tickMs, electionTicks } = this.limits;
    this.conditions.change({ isLeaving: true });
    return handOverLeaders({
      clock,
      scheduler,
      timeoutMs,
      stepMs: tickMs,
      activeWithinMs: tickMs * electionTicks,
      nodes: () => this.#groups.values(),
    });
  }

  setDiskSpace(space: DiskSpace): void {
    this.conditions.change({ space });
  }

  isShortOfSpace(groupId: number): boolean {
    const group = this.#groups.get(groupId);
    return group !== undefined && this.conditions.isShortOfSpace(group);
  }

  stats(): HostStats {
    return {
      groups: this.#groups.size,
      ...this.#quiet.counts(),
      turns: this.#turn.count,
      messagesSent: this.#links.messagesSent,
      messagesReceived: this.#receiving.messages,
      readIndexRounds: this.#readRounds,
      sendingSnapshots: this.#sender.count,
      receivingSnapshots: this.#receiver.count,
      ...this.#sender.totals,
      ...this.#receiver.totals,
      waitingGroups: this.#admission.waitingCount,
      quietGroups: this.#groups.size - this.#quiet.awake.size,
      isDiskStalled: this.isDiskStalled,
      links: this.#links.stats(),
    };
  }

  describe(): string {
    const { clusterId, storeId, incarnation, log } = this.options;
    const groups = this.#groups.values();
    return describeHost({ clusterId, storeId, incarnation, stats: this.stats(), log: log.stats(), groups });
  }

  async close(): Promise<void> {
    this.#halt();
    const groups = [...this.#groups.values()];
    for (const group of groups) group.shutdown();
    await this.#turnLog.settle();
    await Promise.all(groups.map((group) => group.join()));
  }

  // --- GroupHost ---

  markDirty(group: Group): void {
    this.#quiet.wake(group);
    this.#turn.mark(group);
  }

  markForUpkeep(group: Group): void {
    this.#turn.mark(group);
  }

  wake(group: Group, byStore: number): void {
    this.#quiet.wake(group, byStore);
  }

  mayCampaign(group: Group): boolean {
    return this.conditions.takesLeadership && this.#pacer.tryStart(group, this.tick);
  }

  send(group: Group, message: Message): void {
    const { groupId } = group;
    const storeId = group.storeOf(message.to);
    // A member whose store nobody has told yet; it will be known with the configuration that adds it.
    if (storeId === 0) return;
    if (this.conditions.holdsBack(group, message)) {
      group.onUnreachable(message.to);
      return;
    }
    const outbox = isCommitAnnouncement(message) ? this.#links.delayedOutboxOf(storeId) : this.#links.outboxOf(storeId);
    if (!this.#turn.isCollecting) this.#schedule();
    const description = group.isInitial(message) ? this.#describe(groupId) : undefined;
    const sender = {
      groupId,
      truncatedIndex: group.truncatedIndex,
      offersRest: message.type === "heartbeat" && this.#quiet.offers(group, message),
      restsAt: message.type === "heartbeatResp" ? this.#quiet.agree(group, message) : 0,
    };
    if (!post(outbox, sender, message, description)) group.onUnreachable(message.to);
  }

  sendSnapshot(group: Group, message: Message): void {
    const description = group.isInitial(message) ? this.#describe(group.groupId) : undefined;
    const job = snapshotJob(group, message, description, this.#staging);
    if (this.conditions.holdsBack(group, message)) job.onDone("failure");
    else this.#sender.send(job);
  }

  finishInstall(groupId: number, snapshot: Pick<InstalledSnapshot, "staging">): void {
    this.options.log.append([{ kind: "installed", groupId }]).then(() => this.discardStaged(snapshot), this.#onError);
  }

  condemn(groupId: number, reason: string): RheaError {
    this.options.log.append([{ kind: "condemned", groupId, reason }]).catch(this.#onError);
    return new RheaError("CORRUPTION", `group ${groupId}: ${reason}: remove the peer and add a new one`);
  }

  readStaged(file: string): Promise<InstalledSnapshot> {
    return this.#staging.open(file);
  }

  discardStaged({ staging }: Pick<InstalledSnapshot, "staging">): void {
    this.#staging.remove(staging).catch((error: unknown) => {
      this.#logger.log("warn", "cannot remove a staged snapshot", { staging, why: RheaError.from(error).message });
    });
  }

  forgetStores(storeIds: readonly number[]): void {
    // Where lives are kept for good, so are ids: no store ever begins anew under one.
    if (this.options.admission !== undefined) return;
    for (const storeId of storeIds) {
      const isMember = [...this.#groups.values()].some(({ members }) => members.onStore(storeId) !== undefined);
      if (!isMember) this.#identities.forget(storeId);
    }
  }

  retire(group: Group): void {
    this.#quiet.remove(group);
    this.#succession.remove(group);
    if (this.#groups.get(group.groupId) !== group) return;
    this.#groups.delete(group.groupId);
    this.#admission.drop(group.groupId);
    this.conditions.setLoading(group.groupId, false);
  }

  countReadRound(): void {
    this.#readRounds++;
  }

  // --- how the parts are wired ---

  #createTurn(): Turn {
    return new Turn({
      schedule: () => this.#schedule(),
      write: ({ records, awaited }) => this.#turnLog.append(records, awaited),
      flush: () => {
        if (this.#owesDigests) this.#quiet.sendDigests();
        this.#owesDigests = false;
        this.#quiet.onTurn();
        this.#links.flush();
      },
      onApplied: () => this.options.onTurnApplied?.(),
    });
  }

  #createLinks(): Links {
    return new Links({
      host: this.options,
      maxInflightBytes: this.limits.maxInflightBytes,
      identities: this.#identities,
      resolve: this.#resolve,
      schedule: () => this.#schedule(),
      onDropped: (groupId, toPeer) => this.#groups.get(groupId)?.onUnreachable(toPeer),
      onBroken: (id) => this.#onBroken(id),
      onGone: (id) => {
        this.#onBroken(id);
        if (this.#state === "running") this.#succession.onGone(id);
      },
      onUp: (id) => this.#quiet.onReachable(id),
      onStale: (error) => {
        if (this.options.admission !== undefined) this.#fatal(error);
      },
    });
  }

  #createInbound(logger: Logger): Inbound {
    return new Inbound({
      identities: this.#identities,
      logger,
      onConnected: (from, life) => {
        this.#links.wake(from);
        this.conditions.onStore(from, life);
        this.#admission.onSign(from);
        this.#quiet.onStore(from, life);
        this.#quiet.onReachable(from);
      },
      onBatch: (from, life, batch) => {
        this.#guard(() => {
          this.#readTime();
          this.#receiving.takeBatch(from, life, batch);
          if (this.#links.needsFlush) this.#schedule();
        });
      },
    });
  }

  #createReceiving(): Receiving {
    return new Receiving({
      host: this.options,
      groups: this.#groups,
      quiet: this.#quiet,
      floors: this.#admission.floors,
      isRunning: () => this.#state === "running",
      onCondition: (from, life, condition) => this.conditions.hear(from, life, condition),
      discardStaged: (snapshot) => this.discardStaged(snapshot),
    });
  }

  #createAdmission(logger: Logger): Admission {
    const { admission, net, scheduler } = this.options;
    return new Admission({
      settings: admission,
      identities: this.#identities,
      net,
      scheduler,
      logger,
      resolve: this.#resolve,
      membersOf: knownMembers(this.options, this.#groups),
      groups: this.#groups,
      onFatal: (error) => this.#fatal(error),
    });
  }

  #createSuccession(): Succession {
    const { rng, scheduler } = this.options;
    return new Succession({
      rng,
      scheduler,
      limits: this.limits,
      links: this.#links,
      groups: () => this.#groups.values(),
      takesLeadership: () => this.conditions.takesLeadership,
      mayCampaign: (group) => this.mayCampaign(group),
      run: (step) => this.#runNow(step),
    });
  }

  #createSnapshotSender(logger: Logger): SnapshotSender {
    const { clock, net, scheduler } = this.options;
    return new SnapshotSender({
      identities: this.#identities,
      logger,
      maxSnapshots: this.limits.maxSnapshots,
      maxBytesPerSecond: this.limits.maxSnapshotBytesPerSecond,
      clock,
      net,
      scheduler,
      resolve: this.#resolve,
    });
  }

  #createSnapshotReceiver(logger: Logger): SnapshotReceiver {
    return new SnapshotReceiver({
      staging: this.#staging,
      scheduler: this.options.scheduler,
      identities: this.#identities,
      logger,
      maxSnapshots: this.limits.maxSnapshots,
      judge: (from, header) => this.#receiving.judgeSnapshot(from, header),
      deliver: (from, header, staged, done) => {
        this.#guard(() => this.#receiving.deliverSnapshot(from, header, staged, done));
      },
    });
  }

  // --- inside ---

  async #clearState(group: Group | undefined, staged: string | undefined): Promise<void> {
    await group?.discard();
    if (staged !== undefined) await this.#staging.remove(staged);
  }

  #schedule(): void {
    if (this.#isScheduled || this.#state !== "running") return;
    this.#isScheduled = true;
    this.options.scheduler.nextTurn(() => {
      this.#isScheduled = false;
      this.#runNow(() => this.#turn.run());
    });
  }

  #onTick(isLate: boolean): void {
    this.tick++;
    this.#pacer.onTick(this.tick, isLate);
    const { tickMs, electionTicks, heartbeatTicks } = this.limits;
    const wasStalled = this.isDiskStalled;
    this.isDiskStalled = this.#disk.isStalled(this.options.log.stats());
    if (this.isDiskStalled && !wasStalled) this.#logger.log("warn", "log writes are stalled: giving up leadership");
    if (isLate || this.isDiskStalled) this.#voidLeases();
    // Whoever cannot take over is found by its own timeout, as heartbeats are held back.
    if (this.isDiskStalled && (!wasStalled || this.tick % electionTicks === 0)) this.conditions.giveUp();
    const isBeat = this.tick % heartbeatTicks === 0;
    if (isBeat) this.#succession.onBeat(this.tick);
    if (isBeat) this.conditions.onBeat();
    for (const group of this.#quiet.awake) {
      if (isBeat) this.#quiet.prepare(group);
      // Long turns stretch the ticks, and the followers would time out before the next regular heartbeat.
      else if (isLate) group.core?.sendHeartbeats();
      if (group.quiet.rest === undefined) group.passTick();
    }
    this.#quiet.onTick(isLate);
    if (isBeat || isLate) {
      this.#owesDigests = !this.isDiskStalled;
      this.#links.onBeat();
      this.#schedule();
    }
    if (this.tick % Math.max(1, Math.round(1_000 / tickMs)) === 0) this.#quiet.upkeep();
    this.#logNews.onTick(this.tick, this.#admission);
  }

  /** Leases count ticks: they are worth nothing where time passed without. Resting groups hold none. */
  #voidLeases(): void {
    if (this.options.readOnly !== "leaseBased") return;
    for (const group of this.#quiet.awake) group.core?.voidLease();
  }

  #onDurable(awaited: readonly AwaitedAppend<Group>[]): void {
    this.#guard(() => {
      this.#readTime();
      for (const item of awaited) item.group.onDurable(item);
    });
  }

  #onBroken(storeId: number): void {
    if (this.#state !== "running") return;
    for (const group of this.#groups.values()) {
      // To a follower that rests nothing was on its way.
      if (!group.knownIsLeader || group.quiet.rest !== undefined) continue;
      for (const peer of group.members.all) if (peer.storeId === storeId) group.onUnreachable(peer.peerId);
    }
  }

  #describe(groupId: number) {
    return this.options.describeGroup?.(groupId) ?? NO_DESCRIPTION;
  }

  #halt(): void {
    this.#state = "closed";
    this.#ticks.close();
    this.#admission.close();
    this.#succession.close();
    this.snapshotSchedule.close();
    this.#inbound.close();
    this.#sender.close();
    this.#receiver.close();
    this.#links.close();
  }

  #readTime(): void {
    this.nowMs = this.options.clock.monotonicMs();
    if (this.#ticks.isOverdue(this.nowMs)) this.#voidLeases();
  }

  /** Reads the time and runs a step, unless the host has stopped. */
  #runNow(step: () => void): void {
    if (this.#state !== "running") return;
    this.#guard(() => {
      this.#readTime();
      step();
    });
  }

  /** Runs what must not fail: whatever it throws is a bug, and the process has to stop before it does harm. */
  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#fatal(RheaError.from(error));
    }
  }

  #fatal(error: RheaError): void {
    if (this.#state === "closed") return;
    this.#halt();
    this.options.onFatal(error);
  }
}
