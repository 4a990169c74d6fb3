/**
 * The stale-disk check ("admission" on the wire). Raft is unsafe if a disk was rolled back, for example to a volume
 * snapshot, because the replica has forgotten votes and entries. So after a restart the host delays each group until PD
 * (the placement driver) or the stores of the group's other voters confirm that they have seen no newer incarnation
 * (start) of this process. This file sends and serves those probes; `start-decision.ts` has the rule, and
 * docs/internals/store-identity.md the argument.
 *
 * For example, a group has voters on stores 1, 2 and 3:
 *
 * 1. Store 1's volume is snapshotted at incarnation 4.
 * 2. Store 1 restarts, and later runs as incarnation 6, which store 2 records. The two commit a write without store 3.
 * 3. The snapshot is restored, and store 1 starts as incarnation 5, without that write.
 * 4. Store 3, which was down and has seen only 4, confirms. That is not enough: 1 and 3 are a majority that lacks
 *    the write, so store 1 keeps waiting for store 2 or PD.
 * 5. Store 2 has seen 6 and rejects 5 with STALE_IDENTITY, so store 1 never votes.
 */
import {
  RheaError,
  callOnce,
  backoffMs,
  lostStore,
  type Caller,
  type Environment,
  type RpcServer,
  type TimerHandle,
} from "@rhea/common";
import {
  RaftMethods,
  type AdmissionRequest,
  type AdmissionResponseInit,
  type EndWaitRequest,
  type EndWaitResponseInit,
} from "@rhea/proto";
import type { GroupLog } from "../log/api.js";
import type { Life } from "../identity/boots.js";
import {
  NO_REQUIREMENTS,
  requiredStoreSets,
  type ConfirmationRequirements,
  type IncarnationRegistry,
} from "../identity/incarnation-registry.js";
import type { Handshaker } from "../transport/handshake.js";
import { isLater, decideStart, type Authority, type KnownMembers } from "./start-decision.js";
import { VoteFloors, type LogEnd } from "./vote-floors.js";

const CALL_MS = 2_000;
const BACKOFF = { firstMs: 100, maxMs: 1_000 };
/** Without a PD, a majority is enough after this time, so that one lost member cannot keep the others from starting. */
const MAJORITY_AFTER_MS = 3_000;
/** A warning is logged if groups still wait after this time. */
const WARN_AFTER_MS = 2_000;

export interface StaleDiskCheckOptions extends Pick<Environment, "net" | "scheduler" | "logger"> {
  /**
   * Undefined disables the check. `lives` is the incarnation registry. `noteTakingPart` durably records that this
   * incarnation participates in raft.
   */
  readonly settings:
    | {
        readonly authority: Authority;
        readonly lives: IncarnationRegistry;
        readonly noteTakingPart?: (isPartly: boolean) => Promise<void>;
        readonly isCopyUnresolved?: () => boolean;
      }
    | undefined;
  readonly handshaker: Handshaker;
  readonly resolve: (storeId: number) => string | undefined;
  /**
   * A group's membership as known locally, and whether `storeId` has a replica in it. Undefined for an unknown group.
   */
  readonly membersOf: (groupId: number, storeId: number) => KnownMembers | undefined;
  readonly groups: ReadonlyMap<number, { readonly log: GroupLog }>;
  /** Called when this disk turns out to be stale, or fails. The process must stop. */
  onFatal(error: RheaError): void;
}

/** A group whose local peer waits for the stale-disk check. */
export interface WaitingGroup {
  /** The id of the waiting group. */
  readonly groupId: number;
  /** The stores that have yet to respond. Empty if only the placement driver can confirm the disk. */
  readonly stores: readonly number[];
}

/**
 * Where a group's state comes from. `original`: this store's files, or those of another voter that has confirmed them,
 * are no copies. `copies`: the group runs without such a voter, so it may have lost any number of writes. `undecided`:
 * it still waits for the stale-disk check.
 */
export type GroupOrigin = "original" | "copies" | "undecided";

/** A store as the placement driver lists it. */
export interface ListedStore extends Life {
  /** The store that this incarnation belongs to. */
  readonly storeId: number;
  /** Whether the store was permanently removed, or its disk is lost or stale. */
  readonly isLost: boolean;
}

interface Probe {
  isInFlight: boolean;
  retries: number;
  timer: TimerHandle | undefined;
}

export class StaleDiskCheck {
  /**
   * For each group, the log position that this store votes with until it has caught up. Empty unless this disk is a
   * copy.
   */
  readonly floors = new VoteFloors((groupId) => {
    const group = this.#options.groups.get(groupId);
    return group && endOf(group.log);
  });
  readonly #options: StaleDiskCheckOptions;
  readonly #storeId: number;
  /** The start callbacks of the waiting peers, by group id. */
  readonly #waiting = new Map<number, () => void>();
  readonly #confirmed = new Set<number>();
  /** The stores that have confirmed this disk, and whose own files are no copies. */
  readonly #originals = new Set<number>();
  readonly #listed = new Set<number>();
  readonly #lost = new Set<number>();
  readonly #reported = new Map<number, KnownMembers>();
  readonly #probes = new Map<number, Probe>();
  #majorityTimer: TimerHandle | undefined;
  #warningTimer: TimerHandle | undefined;
  /**
   * `open` lets every group start: the check is disabled, or an administrator ended the wait. Otherwise it stays
   * `probing` until the host closes, because groups that are created later are checked too.
   */
  #state: "new" | "probing" | "open" | "closed" = "new";
  #isAccepted = false;
  #hasTimedOut = false;
  #hasWarned = false;
  /** Whether it is durably recorded that this incarnation participates in raft. */
  #isRecorded: boolean;
  #recording: Promise<void> | undefined;
  /** Whether that record is provisional, because PD or a required store has not responded yet. */
  #isProvisional = false;

  constructor(options: StaleDiskCheckOptions) {
    this.#options = options;
    this.#storeId = options.handshaker.local.storeId;
    if (options.settings === undefined) this.#state = "open";
    this.#isRecorded = options.settings?.noteTakingPart === undefined;
  }

  get isEnabled(): boolean {
    return this.#options.settings !== undefined;
  }

  /** Whether a group's peer may participate now. */
  mayStart(groupId: number): boolean {
    return this.#isRecorded && (this.#state === "open" || this.#decide(groupId).kind === "admitted");
  }

  /** Calls `begin`, which must not throw, once the group's peer may participate. */
  deferStart(groupId: number, begin: () => void): void {
    this.#waiting.set(groupId, begin);
    if (this.#state !== "probing") return;
    this.#options.scheduler.nextTurn(() => this.#evaluate());
    this.#scheduleWarning();
  }

  /** Cancels the wait of a peer that was shut down. */
  drop(groupId: number): void {
    this.floors.onEnded(groupId);
    this.#waiting.delete(groupId);
  }

  /** Starts probing other stores. */
  start(): void {
    if (this.#state !== "new") return;
    this.#state = "probing";
    this.#options.settings?.lives.stamp(); // records the file's creation time, which exposes a later copy
    const { scheduler } = this.#options;
    this.#scheduleWarning();
    this.#majorityTimer = scheduler.setTimer(MAJORITY_AFTER_MS, () => {
      this.#hasTimedOut = true;
      this.#evaluate();
    });
    this.#evaluate();
  }

  /** Called when PD knows no newer incarnation of this store and has durably recorded this one. */
  accept(): void {
    // The advice to start PD is out of date now.
    if (this.#hasWarned && !this.#isAccepted) this.#scheduleWarning();
    this.#isAccepted = true;
    this.#evaluate();
  }

  /** Takes PD's list of stores: all of them at first, then those that change. */
  recordStores(stores: readonly ListedStore[]): void {
    for (const store of stores) {
      const { storeId } = store;
      this.#listed.add(storeId);
      // Records the store's incarnation.
      if (storeId !== this.#storeId) this.#options.settings?.lives.meet(storeId, store);
      if (store.isLost) this.#lost.add(storeId);
    }
    if (stores.length > 0) this.#evaluate();
  }

  /** Whether any group may have begun. */
  get hasStarted(): boolean {
    return this.#isRecorded;
  }

  /**
   * Whether the check has finished for all groups. `LogPositionGossip` then clears the disk's confirmation
   * requirements, so this must stay false until the vote floors, which a restart would lose, are reached.
   */
  get isSettled(): boolean {
    if (this.#waiting.size > 0 || !this.floors.areReached()) return false;
    if (this.#options.settings?.isCopyUnresolved?.() === true) return false;
    return this.#state === "open" || !this.#requirements.isCopy || this.#isConfirmedByPd;
  }

  /**
   * A copied disk does not know groups and members that were added after the copy, so PD's confirmation counts only
   * once all stores have responded.
   */
  get #isConfirmedByPd(): boolean {
    return (
      this.#isAccepted && (!this.#requirements.isCopy || (this.#listed.size > 0 && this.#pendingStores().length === 0))
    );
  }

  /** Whatever the authority. */
  get #isCopy(): boolean {
    return this.#options.settings?.lives.requirements.isCopy === true;
  }

  originOf(groupId: number): GroupOrigin {
    if (!this.#isCopy) return "original";
    const voters = this.#options.membersOf(groupId, this.#storeId)?.voterStores ?? [];
    if (voters.some((storeId) => this.#originals.has(storeId))) return "original";
    return this.#state === "new" || this.#waiting.has(groupId) ? "undecided" : "copies";
  }

  #pendingStores(): number[] {
    if (!this.#requirements.isCopy) return [];
    return [...this.#listed].filter((id) => id !== this.#storeId && !this.#lost.has(id) && !this.#confirmed.has(id));
  }

  #markLost(storeId: number): void {
    this.#lost.add(storeId);
    this.#evaluate();
  }

  /** Called when another store connects. Probes it again without backoff. */
  onStoreSeen(storeId: number): void {
    this.#lost.delete(storeId);
    const probe = this.#probes.get(storeId);
    if (probe === undefined || probe.isInFlight || this.#confirmed.has(storeId)) return;
    // A store that did not support probes may have been upgraded.
    probe.timer?.cancel();
    probe.timer = undefined;
    probe.retries = 0;
    this.#evaluate();
  }

  waiting(): WaitingGroup[] {
    const delayed = [...this.#waiting.keys()].map((groupId) => {
      const decision = this.#decide(groupId);
      const stores = decision.kind === "waits" ? decision.stores : [];
      return { groupId, stores: stores.length > 0 ? stores : this.#pendingStores() };
    });
    return [...delayed, ...this.#catchingUp()];
  }

  get waitingCount(): number {
    return this.#waiting.size + this.#catchingUp().length;
  }

  #catchingUp(): WaitingGroup[] {
    return this.floors.behind().filter(({ groupId }) => !this.#waiting.has(groupId));
  }

  addTo(server: RpcServer): void {
    if (this.#options.settings === undefined) return;
    server.unary(RaftMethods.Admission, (request: AdmissionRequest, { caller }) =>
      this.#handleRequest(request, caller),
    );
    server.unary(RaftMethods.EndWait, (request: EndWaitRequest) => this.#endWait(request));
  }

  close(): void {
    this.#state = "closed";
    this.#waiting.clear();
    this.#stopProbing();
  }

  #decide(groupId: number) {
    const { settings, membersOf } = this.#options;
    const { authority = "members" } = settings ?? {};
    const storeId = this.#storeId;
    const own = membersOf(groupId, storeId) ?? { confVer: 0, voterStores: [], hasSelf: true };
    const reported = this.#reported.get(groupId);
    const [isAccepted, hasTimedOut] = [this.#isConfirmedByPd, this.#hasTimedOut];
    return decideStart({
      storeId,
      authority,
      own,
      reported,
      confirmed: this.#confirmed,
      isAccepted,
      hasTimedOut,
      requirements: this.#requirements,
      lost: this.#lost,
    });
  }

  get #requirements(): ConfirmationRequirements {
    const { settings } = this.#options;
    return settings?.authority === "pd" ? settings.lives.requirements : NO_REQUIREMENTS;
  }

  /** Starts the groups that may start, and probes the stores that the other groups wait for. */
  #evaluate(): void {
    if (this.#state !== "probing") return;
    const groupsByStore = new Map<number, number[]>();
    for (const [groupId, begin] of [...this.#waiting]) {
      const decision = this.#decide(groupId);
      if (decision.kind === "stale") {
        const why = `it is the only voter of group ${groupId} there, which has others by now`;
        this.#options.onFatal(lostStore("STALE_IDENTITY", `the disk of store ${this.#storeId} is stale: ${why}`));
        return;
      }
      if (decision.kind === "admitted") {
        if (this.#ensureRecorded()) this.#begin(groupId, begin);
      } else {
        for (const storeId of decision.stores) groupsByStore.getOrInsert(storeId, []).push(groupId);
      }
    }
    for (const storeId of this.#pendingStores()) groupsByStore.set(storeId, []);
    if (this.#isRecorded && this.#isProvisional && this.#isFullyConfirmed()) this.#record(false);
    for (const [storeId, groupIds] of groupsByStore) {
      const probe = this.#probes.getOrInsert(storeId, { isInFlight: false, retries: 0, timer: undefined });
      const isSkipped = probe.isInFlight || probe.timer !== undefined || this.#confirmed.has(storeId);
      if (!isSkipped && storeId !== 0) void this.#runProbe(storeId, groupIds, probe);
    }
  }

  /** Whether this incarnation's participation is durably recorded. If not, starts that write. */
  #ensureRecorded(): boolean {
    if (!this.#isRecorded && this.#recording === undefined) this.#record(!this.#isFullyConfirmed());
    return this.#isRecorded;
  }

  /**
   * Whether all required confirmations are in. PD's is required, because a stale disk does not know the groups that it
   * was given later.
   */
  #isFullyConfirmed(): boolean {
    if (this.#options.settings?.authority === "pd" && !this.#isConfirmedByPd) return false;
    return [...this.#waiting.keys()].every((groupId) => this.#decide(groupId).kind === "admitted");
  }

  #record(isPartly: boolean): void {
    this.#isProvisional = isPartly;
    this.#recording = this.#options.settings?.noteTakingPart?.(isPartly).then(
      () => {
        this.#isRecorded = true;
        this.#evaluate();
      },
      (error: unknown) => this.#options.onFatal(RheaError.from(error)),
    );
  }

  #begin(groupId: number, begin: () => void): void {
    this.#waiting.delete(groupId);
    begin();
    if (this.#waiting.size === 0 && this.#hasWarned)
      this.#options.logger.log("info", "all groups of this store have resumed");
  }

  async #runProbe(storeId: number, groupIds: readonly number[], probe: Probe): Promise<void> {
    probe.isInFlight = true;
    const outcome = await this.#sendProbe(storeId, groupIds);
    probe.isInFlight = false;
    if (this.#state !== "probing") return;
    if (outcome instanceof RheaError) {
      if (outcome.code === "STALE_IDENTITY") {
        this.#options.onFatal(outcome);
        return;
      }
      probe.timer = this.#options.scheduler.setTimer(backoffMs(BACKOFF, probe.retries++), () => {
        probe.timer = undefined;
        this.#evaluate();
      });
      return;
    }
    this.#confirmed.add(storeId);
    for (const reported of outcome) {
      const known = this.#reported.get(reported.groupId);
      if (known === undefined || isLater(reported, known)) this.#reported.set(reported.groupId, reported);
    }
    this.#evaluate();
  }

  /** Probes one store. Returns the newer memberships that it knows, or an error if there is no valid response. */
  async #sendProbe(
    storeId: number,
    groupIds: readonly number[],
  ): Promise<readonly (KnownMembers & { readonly groupId: number })[] | RheaError> {
    const { handshaker, net, resolve, membersOf } = this.#options;
    const address = resolve(storeId);
    if (address === undefined) return new RheaError("UNAVAILABLE", `store ${storeId} has no known address`);
    try {
      const groups = (this.#requirements.isCopy ? [...this.#waiting.keys()] : groupIds).map((groupId) => ({
        groupId,
        confVer: membersOf(groupId, this.#storeId)?.confVer ?? 0,
      }));
      const request = { handshake: handshaker.handshake(storeId), groups, wantsLogEnds: this.#requirements.isCopy };
      const response = await callOnce(net, address, RaftMethods.Admission, request, CALL_MS);
      const { handshake, later, logEnds } = response;
      if (handshake === null) return new RheaError("INTERNAL", `store ${storeId} answered without a handshake`);
      // Ignore a responder whose own disk is stale. It finds that out from its own probes.
      const refusal = handshaker.checkReply(handshake, storeId);
      if (refusal?.code === "STALE_IDENTITY") this.#markLost(storeId);
      if (refusal !== undefined) return new RheaError("UNAVAILABLE", refusal.message, { cause: refusal });
      if (!response.isCopy) this.#originals.add(storeId);
      if (this.#state === "probing") for (const end of logEnds) this.floors.raise(end.groupId, storeId, end);
      return later.map(({ groupId, confVer, voterStores, hasAsker }) => ({
        groupId,
        confVer,
        voterStores,
        hasSelf: hasAsker,
      }));
    } catch (error) {
      return RheaError.from(error);
    }
  }

  #scheduleWarning(): void {
    this.#warningTimer ??= this.#options.scheduler.setTimer(WARN_AFTER_MS, () => this.#logWarning());
  }

  #logWarning(): void {
    this.#warningTimer = undefined;
    if (this.#state !== "probing" || this.waitingCount === 0) return;
    this.#hasWarned = true;
    const advice = `${startAdvice(this.#requirements, this.#isAccepted)}; if they are gone for good, \`rheactl end-wait HOST:PORT\` of this store ends it`;
    this.#options.logger.log("warn", `groups are held until this disk is known to be current: ${advice}`, {
      groups: this.waitingCount,
      stores: this.#missingStores().join(","),
    });
  }

  #missingStores(): number[] {
    return [...new Set(this.waiting().flatMap(({ stores }) => stores))].sort((a, b) => a - b);
  }

  #stopProbing(): void {
    this.#majorityTimer?.cancel();
    this.#warningTimer?.cancel();
    for (const { timer } of this.#probes.values()) timer?.cancel();
    this.#probes.clear();
  }

  async #handleRequest(
    { handshake, groups, wantsLogEnds }: AdmissionRequest,
    caller: Caller | undefined,
  ): Promise<AdmissionResponseInit> {
    const { handshaker, logger, membersOf } = this.#options;
    if (handshake === null) throw new RheaError("INVALID_ARGUMENT", "a request without a handshake");
    this.#requireOpen();
    const { storeId } = handshake;
    const refusal = handshaker.check(handshake, caller);
    if (refusal !== undefined) {
      logger.log("error", "refused a process", { storeId, code: refusal.code, why: refusal.message });
      if (refusal.code === "STALE_IDENTITY") this.#markLost(storeId);
      throw refusal;
    }
    await handshaker.whenRecorded(storeId);
    this.#requireOpen();
    this.onStoreSeen(storeId);
    const later = groups.flatMap(({ groupId, confVer }) => {
      const known = membersOf(groupId, storeId);
      if (known === undefined || known.confVer <= confVer) return [];
      return [{ groupId, confVer: known.confVer, voterStores: [...known.voterStores], hasAsker: known.hasSelf }];
    });
    const logEnds = wantsLogEnds ? this.#logEndsFor(storeId) : [];
    return { handshake: handshaker.handshake(storeId), later, logEnds, isCopy: this.#isCopy };
  }

  /**
   * Covers all groups that the two stores share, not only the requested ones: a stale disk does not know the children
   * of later splits.
   */
  #logEndsFor(storeId: number): (LogEnd & { readonly groupId: number; readonly currentTerm: number })[] {
    const { groups, membersOf } = this.#options;
    return [...groups].flatMap(([groupId, { log }]) => {
      const known = membersOf(groupId, storeId);
      return known?.hasSelf === true && known.voterStores.includes(this.#storeId)
        ? [{ groupId, ...endOf(log), currentTerm: log.hardState.term }]
        : [];
    });
  }

  async #endWait({ clusterId, storeId, origin }: EndWaitRequest): Promise<EndWaitResponseInit> {
    const { local } = this.#options.handshaker;
    this.#requireOpen();
    const isOther = clusterId !== 0 && clusterId !== local.clusterId;
    if (isOther || (storeId !== 0 && storeId !== local.storeId)) {
      const wanted = `store ${storeId} of cluster ${clusterId}`;
      const here = `store ${local.storeId} of cluster ${local.clusterId}`;
      throw new RheaError("NOT_FOUND", `${wanted} was expected, this is ${here}: check the address`);
    }
    const waiting = { storeId: local.storeId, regions: this.waitingCount, missingStores: this.#missingStores() };
    if (storeId === 0) return waiting;
    const what = "the wait was ended manually: resuming all groups";
    this.#options.logger.log("warn", what, { origin, groups: waiting.regions });
    this.#ensureRecorded();
    await this.#recording;
    this.#requireOpen();
    this.#state = "open";
    this.floors.clear();
    this.#stopProbing();
    for (const [groupId, begin] of [...this.#waiting]) this.#begin(groupId, begin);
    if (this.#isProvisional) this.#record(false);
    await this.#recording;
    return waiting;
  }

  #requireOpen(): void {
    if (this.#state === "closed") throw new RheaError("SHUTTING_DOWN", "the store is closing");
  }
}

function startAdvice(requirements: ConfirmationRequirements, isAccepted: boolean): string {
  if (requirements.isCopy) return "its files are copies, so start all of these stores, and PD";
  if (!isAccepted) return "start PD or these stores";
  return requiredStoreSets(requirements).length > 0
    ? "PD was unreachable when it last ran, so start these stores"
    : "start one of these stores";
}

function endOf(log: GroupLog): LogEnd {
  return { term: log.term(log.lastIndex), index: log.lastIndex };
}
