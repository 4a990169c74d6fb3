/**
 * PD's running operations (at most one per region) and recently finished ones, like TiKV's operator controller. It
 * advances them from region heartbeats and returns the next step to send. It neither creates proposals nor does I/O.
 *
 * A step is sent repeatedly until a region report shows that it is done, so stores must tolerate duplicates. Ending an
 * operation neither undoes its steps nor recalls one that was sent.
 */
import { ERROR_CODES, isErrorCode, setBounded, backoffMs } from "@rhea/common";
import type { OperationStepInit, PeerProgress, StepResult } from "@rhea/proto";
import { isLiveStore, regionScore, storeHealth, type ClusterView, type RegionView } from "../cluster/index.js";
import { nextProgress, NO_PROGRESS, type CatchUpProgress } from "./catch-up-progress.js";
import { mergeEnd, mergeOf } from "./merge-progress.js";
import { PRIORITY, type OperationKind, type OperationState, type OperationView, type Proposal } from "./operation.js";
import { progressOf, nextCommand } from "./progress.js";
import { childrenOf, describeStep, stepToProto, STEP_TIMEOUT_MS, withChildIds, type Step } from "./step.js";

type Mutable<T> = { -readonly [K in keyof T]: T[K] };
interface OperationRecord extends Mutable<OperationView> {
  /** When the current step was last sent; 0: not yet. */
  sentAtMs: number;
  /** No step is sent before this time, after a transient error. */
  heldUntilMs: number;
  /**
   * Since when the new peer is unresponsive although its store is up; 0 if it responds. /debug/cluster shows this field
   * by name.
   */
  deafSinceMs: number;
  /** Catch-up progress of the peer that the current step waits for. /debug/cluster shows this field by name. */
  headway?: CatchUpProgress;
}

type NewPeerStep = Extract<Step, { readonly kind: "addLearner" | "promote" }>;

/** What running operations will add to a store (negative: take from it). */
export interface Influence {
  readonly regions: number;
  readonly leaders: number;
  /** Bytes, as {@link regionScore} counts. */
  readonly sizeScore: number;
  /** Peers being added. */
  readonly incoming: number;
}

/** Allocates ids, or returns undefined if none are reserved right now. */
export type TakeIds = (count: number) => number | undefined;

export type AddOutcome =
  | { readonly kind: "added"; readonly operation: OperationView }
  | { readonly kind: "refused"; readonly reason: string };

/** An operation expires if no leader reports its region within this time of its start. */
const EXPIRE_MS = 30_000;
const MAX_FINISHED = 1000;
/** After a failure the same kind is not tried again on the region for this long, doubling up to the maximum, ms. */
const BACKOFF = { firstMs: 5000, maxMs: 300_000 };
/** An operation fails if its new peer is unresponsive for this long although the store is up. */
const UNRESPONSIVE_MS = 30_000;
/** How long a failure to add a peer on a store is remembered. */
const ADD_FAILURE_TTL_MS = 3_600_000;
/** The size limit of each map of failures. */
const MAX_FAILURE_ENTRIES = 10_000;
/** A step is resent after the first delay following a transient error, and after the second without a response. */
const RETRY_DELAY_MS = 300;
const RESEND_MS = 2000;
/** A step that was sent but never confirmed may still take effect for this long after its operation ended. */
const UNCONFIRMED_ADD_MS = 30_000;
const NO_IDS = "no ids are available right now";
const NO_INFLUENCE: Influence = { regions: 0, leaders: 0, sizeScore: 0, incoming: 0 };

export class OperationTable {
  readonly #running = new Map<number, OperationRecord>();
  /** Merges, by the region that stays. Invariant: no region is a key both here and in `#running`. */
  readonly #byTarget = new Map<number, OperationRecord>();
  readonly #finished: OperationView[] = [];
  readonly #countByKind = new Map<OperationKind, number>();
  readonly #totals = new Map<string, { kind: OperationKind; state: OperationState; count: number }>();
  /** Region and kind -> when it may be tried again. */
  readonly #retries = new Map<string, { atMs: number; failures: number }>();
  /** Region and store -> consecutive failures to add a peer there, and when they are forgotten. */
  readonly #addFailures = new Map<string, { untilMs: number; failures: number }>();
  /** Store -> until when an add-learner step of an ended operation may still take effect there. */
  readonly #unconfirmedAdds = new Map<number, number>();
  /** A cache, by store. It must be cleared whenever an operation begins, advances or ends. */
  #influence: Map<number, Mutable<Influence>> | undefined;
  readonly #view: ClusterView;
  readonly #takeIds: TakeIds;
  readonly #onChange: (operation: OperationView) => void;

  /**
   * `onChange` is called when an operation starts or ends. It must be called synchronously: it queues the operation's
   * record, which the API handlers flush right after `add` or `cancel`.
   */
  constructor(view: ClusterView, takeIds: TakeIds, onChange: (operation: OperationView) => void) {
    this.#view = view;
    this.#takeIds = takeIds;
    this.#onChange = onChange;
  }

  /** The region's running operation. */
  of(regionId: number): OperationView | undefined {
    return this.#operationOn(regionId);
  }

  /** The region whose leader gets the current step of this region's operation: itself, except at the end of a merge. */
  stepRecipient(regionId: number): RegionView | undefined {
    const operation = this.#operationOn(regionId);
    const step = operation?.steps[operation.currentStep];
    return this.#view.regions.get(step?.kind === "merge" ? step.target.regionId : (operation?.regionId ?? regionId));
  }

  running(): Iterable<OperationView> {
    return this.#running.values();
  }

  get runningCount(): number {
    return this.#running.size;
  }

  /** Finished operations, newest first. */
  finished(): readonly OperationView[] {
    return [...this.#finished].reverse();
  }

  /** How many operations of each kind ended in each state. */
  totals(): readonly { readonly kind: OperationKind; readonly state: OperationState; readonly count: number }[] {
    return [...this.#totals.values()];
  }

  /** Running operations of a kind that PD made itself. */
  countOf(kind: OperationKind): number {
    return this.#countByKind.get(kind) ?? 0;
  }

  /** Whether this kind failed on the region so recently that it should wait. */
  isInBackoff(regionId: number, kind: OperationKind, nowMs: number): boolean {
    const retry = this.#retries.get(`${regionId}/${kind}`);
    return retry !== undefined && nowMs < retry.atMs;
  }

  /** Recent consecutive failures to add a peer of the region on the store. */
  addFailures(regionId: number, storeId: number, nowMs: number): number {
    const entry = this.#addFailures.get(`${regionId}/${storeId}`);
    return entry !== undefined && nowMs < entry.untilMs ? entry.failures : 0;
  }

  /** What the running operations will change on a store. */
  influence(storeId: number): Influence {
    this.#influence ??= this.#countInfluence();
    return this.#influence.get(storeId) ?? NO_INFLUENCE;
  }

  /** Whether a peer that PD does not know of yet may come to be on a store. */
  mayGainPeer(storeId: number, nowMs: number): boolean {
    return this.influence(storeId).incoming > 0 || nowMs < (this.#unconfirmedAdds.get(storeId) ?? 0);
  }

  /** Makes an operation of a proposal. A less urgent one of the same region is replaced. */
  add(proposal: Proposal, nowMs: number): AddOutcome {
    const region = this.#view.regions.get(proposal.regionId);
    if (region === undefined) return { kind: "refused", reason: `region ${proposal.regionId} is unknown` };
    const lockedRegionIds = [proposal.regionId, mergeOf(proposal)?.target.regionId ?? 0];
    const conflicting = new Set(lockedRegionIds.flatMap((regionId) => this.#operationOn(regionId) ?? []));
    for (const present of conflicting) {
      // A merge does not replace a membership change: a step in flight would still take effect, and abort the merge.
      const breaksMerge =
        mergeOf(proposal) !== undefined && present.steps.some(({ kind }) => kind !== "transferLeader");
      // A split or a new leader would end the snapshot in flight, while the region lacks a voter.
      const delaysRepair =
        present.priority === PRIORITY.urgent &&
        proposal.steps.every(({ kind }) => kind === "split" || kind === "transferLeader");
      if (present.priority < proposal.priority && !breaksMerge && !delaysRepair) continue;
      return { kind: "refused", reason: `operation ${present.operationId} (${present.kind}) is running on the region` };
    }
    const ids = this.#fillIds(proposal.steps);
    if (ids === undefined) return { kind: "refused", reason: NO_IDS };
    for (const present of conflicting)
      this.#finish(present, "replaced", `by operation ${ids.operationId} (${proposal.kind})`, nowMs);
    const operation: OperationRecord = {
      ...proposal,
      steps: ids.steps,
      operationId: ids.operationId,
      confVer: region.confVer,
      version: region.version,
      currentStep: 0,
      state: "running",
      createdAtMs: nowMs,
      stepStartedAtMs: nowMs,
      finishedAtMs: 0,
      message: "",
      sentAtMs: 0,
      heldUntilMs: 0,
      deafSinceMs: 0,
    };
    this.#begin(operation);
    this.#onChange(operation);
    return { kind: "added", operation };
  }

  /** Resumes an operation that an earlier PD leader persisted. */
  resume(operation: OperationView): void {
    if (!this.#operationOn(operation.regionId) && !this.#operationOn(mergeOf(operation)?.target.regionId ?? 0))
      this.#begin({ ...operation, sentAtMs: 0, heldUntilMs: 0, deafSinceMs: 0 });
  }

  /** Advances the region's operation to match its latest report, which may end the operation. */
  advance(region: RegionView, nowMs: number): void {
    const operation = this.#operationOn(region.regionId);
    if (operation === undefined || this.#endsByMerge(operation, nowMs) || operation.regionId !== region.regionId)
      return;
    const progress = progressOf(operation, region);
    switch (progress.kind) {
      case "succeeded":
        operation.currentStep = operation.steps.length;
        this.#finish(operation, "succeeded", "", nowMs);
        return;
      case "overtaken":
        this.#finish(operation, "cancelled", progress.reason, nowMs);
        return;
      case "running":
        this.#influence = undefined;
        if (progress.currentStep === operation.currentStep) return;
        operation.currentStep = progress.currentStep;
        operation.stepStartedAtMs = nowMs;
        operation.headway = NO_PROGRESS;
        operation.message = "";
        operation.heldUntilMs = 0;
        this.#endsByMerge(operation, nowMs);
    }
  }

  /** Records the peers' replication progress. A step that waits for a peer times out relative to its last progress. */
  recordProgress(regionId: number, progress: readonly PeerProgress[], nowMs: number): void {
    const operation = this.#running.get(regionId);
    const step = operation?.steps[operation.currentStep];
    if (operation === undefined || (step?.kind !== "addLearner" && step?.kind !== "promote")) return;
    operation.headway = nextProgress(operation.headway ?? NO_PROGRESS, step.peerId, progress, nowMs);
  }

  /**
   * The step to send to the leader of an {@link OperationTable.stepRecipient} now, if it has an operation and nothing
   * has to be waited for.
   */
  command(region: RegionView, nowMs: number): OperationStepInit | undefined {
    const operation = this.#operationOn(region.regionId);
    if (operation === undefined || nowMs < operation.heldUntilMs) return undefined;
    const command = nextCommand(operation, region, this.#view, nowMs);
    if (command.kind === "wait") {
      operation.message = command.reason;
      return undefined;
    }
    const step = this.#withChildPeers(command.step, region);
    if (step === undefined) {
      operation.message = NO_IDS;
      return undefined;
    }
    operation.sentAtMs = nowMs;
    const { operationId, regionId, currentStep } = operation;
    const { confVer, version } = region;
    return stepToProto(step, { operationId, stepIndex: currentStep, regionId, confVer, version });
  }

  /** Regions whose step should be sent (again) though their leader has reported nothing new. */
  due(nowMs: number): readonly number[] {
    const due: number[] = [];
    for (const { regionId, sentAtMs, heldUntilMs } of this.#running.values()) {
      const isRetryDue = heldUntilMs > sentAtMs && nowMs >= heldUntilMs;
      if (isRetryDue || nowMs - sentAtMs >= RESEND_MS) due.push(regionId);
    }
    return due;
  }

  /** Delays a step that failed, so that the very next report does not trigger it again. */
  delayRetry(result: StepResult, nowMs: number): void {
    const operation = this.#operationOn(result.regionId);
    if (operation?.operationId !== result.operationId || result.error === null || result.error.code === "") return;
    operation.heldUntilMs = nowMs + RETRY_DELAY_MS;
  }

  /**
   * Handles a step's result; call it after the region report of the same heartbeat. A non-retryable error ends the
   * operation. Success is read from the region report.
   */
  onStepResult(result: StepResult, nowMs: number): void {
    const operation = this.#operationOn(result.regionId);
    if (operation?.operationId !== result.operationId || result.error === null || result.error.code === "") return;
    const { code, message } = result.error;
    operation.message = `${code}: ${message}`;
    const isFinal = isErrorCode(code) && !ERROR_CODES[code].retryable;
    if (isFinal && result.stepIndex === operation.currentStep)
      this.#finish(operation, "failed", operation.message, nowMs);
  }

  /** Ends an operation. Returns whether it was running. */
  cancel(operationId: number, reason: string, nowMs: number): boolean {
    for (const operation of this.#running.values()) {
      if (operation.operationId !== operationId) continue;
      this.#finish(operation, "cancelled", reason, nowMs);
      return true;
    }
    return false;
  }

  /** Ends operations that took too long, or whose new peer or its store is lost. */
  tick(nowMs: number): void {
    for (const operation of [...this.#running.values()]) {
      const step = operation.steps[operation.currentStep];
      if (step === undefined || this.#endsByMerge(operation, nowMs)) continue;
      const waitedMs = nowMs - Math.max(operation.stepStartedAtMs, (operation.headway ?? NO_PROGRESS).atMs);
      const region = this.#view.regions.get(operation.regionId);
      if (
        !(region !== undefined && region.reportedAtMs >= operation.createdAtMs) &&
        nowMs - operation.createdAtMs > EXPIRE_MS
      ) {
        this.#finish(operation, "expired", `no leader reported for ${EXPIRE_MS / 1000} s`, nowMs);
      } else if (waitedMs > STEP_TIMEOUT_MS[step.kind]) {
        const blocker = operation.message === "" ? "" : `: ${operation.message}`;
        this.#finish(
          operation,
          "timed-out",
          `${describeStep(step)} took over ${STEP_TIMEOUT_MS[step.kind] / 1000} s${blocker}`,
          nowMs,
        );
      } else if (step.kind === "addLearner" || step.kind === "promote") {
        this.#checkNewPeer(operation, step, nowMs);
      } else if (step.kind === "transferLeader" && this.#isLost(step.storeId, nowMs)) {
        this.#finish(operation, "cancelled", `store ${step.storeId} of the next leader is down`, nowMs);
      }
    }
  }

  #operationOn(regionId: number): OperationRecord | undefined {
    return this.#running.get(regionId) ?? this.#byTarget.get(regionId);
  }

  /**
   * Ends a merge that is done or cannot be done, and any other operation whose region was merged away. Says whether it
   * did.
   */
  #endsByMerge(operation: OperationRecord, nowMs: number): boolean {
    const merge = mergeOf(operation);
    if (merge === undefined) {
      const successor = this.#view.regions.history.mergedInto(operation.regionId);
      if (successor !== undefined)
        this.#finish(operation, "cancelled", `the region was merged into region ${successor}`, nowMs);
      return successor !== undefined;
    }
    const end = mergeEnd(merge, operation.steps[operation.currentStep] === merge, this.#view, nowMs);
    if (end?.state === "succeeded") operation.currentStep = operation.steps.length;
    if (end !== undefined) this.#finish(operation, end.state, end.message, nowMs);
    return end !== undefined;
  }

  #checkNewPeer(operation: OperationRecord, { storeId, peerId }: NewPeerStep, nowMs: number): void {
    if (this.#isLost(storeId, nowMs)) {
      this.#finish(operation, "cancelled", `store ${storeId} of the new peer is down`, nowMs);
      return;
    }
    const { regions, stores, settings } = this.#view;
    const store = stores.get(storeId);
    const fault = store?.faults.get(operation.regionId);
    const isUnresponsive =
      isLiveStore(store, nowMs, settings) && regions.get(operation.regionId)?.downPeerIds.includes(peerId) === true;
    if (!isUnresponsive) operation.deafSinceMs = 0;
    else if (operation.deafSinceMs === 0) operation.deafSinceMs = nowMs;
    const head = `the new peer ${peerId} on store ${storeId}`;
    if (fault?.peerId === peerId) {
      this.#finish(operation, "failed", `${head} is broken (${fault.code}: ${fault.message})`, nowMs);
    } else if (isUnresponsive && nowMs - operation.deafSinceMs >= UNRESPONSIVE_MS) {
      this.#finish(operation, "failed", `${head} is not responding, though its store is`, nowMs);
    }
  }

  #isLost(storeId: number, nowMs: number): boolean {
    const store = this.#view.stores.get(storeId);
    return store === undefined || storeHealth(store, nowMs, this.#view.settings) === "down";
  }

  #begin(operation: OperationRecord): void {
    this.#running.set(operation.regionId, operation);
    const merge = mergeOf(operation);
    if (merge !== undefined) this.#byTarget.set(merge.target.regionId, operation);
    this.#countKind(operation, 1);
    this.#influence = undefined;
  }

  #finish(operation: OperationRecord, state: OperationState, message: string, nowMs: number): void {
    operation.state = state;
    operation.finishedAtMs = nowMs;
    if (message !== "" || state === "succeeded") operation.message = message;
    this.#running.delete(operation.regionId);
    this.#byTarget.delete(mergeOf(operation)?.target.regionId ?? 0);
    this.#countKind(operation, -1);
    this.#influence = undefined;
    this.#totals.getOrInsertComputed(`${operation.kind}/${state}`, () => ({ kind: operation.kind, state, count: 0 }))
      .count++;
    this.#finished.push(operation);
    if (this.#finished.length > MAX_FINISHED) this.#finished.shift();
    this.#updateBackoff(operation, nowMs);
    this.#recordAddFailure(operation, nowMs);
    this.#recordUnconfirmedAdd(operation, nowMs);
    this.#onChange(operation);
  }

  #recordUnconfirmedAdd({ regionId, steps, currentStep, sentAtMs }: OperationRecord, nowMs: number): void {
    const step = steps[currentStep];
    if (step?.kind !== "addLearner" || sentAtMs === 0) return;
    const isSeen = this.#view.regions.get(regionId)?.peers.some(({ peerId }) => peerId === step.peerId) === true;
    if (!isSeen) this.#unconfirmedAdds.set(step.storeId, nowMs + UNCONFIRMED_ADD_MS);
  }

  #updateBackoff({ regionId, kind, state, origin }: OperationView, nowMs: number): void {
    const key = `${regionId}/${kind}`;
    if (state === "succeeded") this.#retries.delete(key);
    const hasFailed = state === "timed-out" || state === "expired" || state === "failed";
    if (!hasFailed || (origin !== "checker" && origin !== "scheduler")) return;
    const failures = (this.#retries.get(key)?.failures ?? 0) + 1;
    const atMs = nowMs + backoffMs(BACKOFF, failures - 1);
    setBounded(this.#retries, key, { failures, atMs }, MAX_FAILURE_ENTRIES);
  }

  /** Records a failure to add a peer, for any origin: placement then avoids that store for the region. */
  #recordAddFailure({ regionId, steps, currentStep, state }: OperationView, nowMs: number): void {
    for (const step of steps.slice(0, currentStep)) {
      // A learner that is to stay one has succeeded once it has caught up.
      const wasAdded = step.kind === "promote" || (step.kind === "addLearner" && state === "succeeded");
      if (wasAdded) this.#addFailures.delete(`${regionId}/${step.storeId}`);
    }
    const step = steps[currentStep];
    if (state !== "timed-out" && state !== "failed") return;
    if (step?.kind !== "addLearner" && step?.kind !== "promote") return;
    const failures = this.addFailures(regionId, step.storeId, nowMs) + 1;
    const untilMs = nowMs + ADD_FAILURE_TTL_MS;
    setBounded(this.#addFailures, `${regionId}/${step.storeId}`, { failures, untilMs }, MAX_FAILURE_ENTRIES);
  }

  #countKind({ kind, origin }: OperationView, change: 1 | -1): void {
    if (origin === "checker" || origin === "scheduler") this.#countByKind.set(kind, this.countOf(kind) + change);
  }

  /**
   * Allocates the peer ids of a split's children. This happens on every send, because the parent's membership may have
   * changed since.
   */
  #withChildPeers(step: Step, { peers }: RegionView): Step | undefined {
    if (step.kind !== "split") return step;
    const first = this.#takeIds(peers.length * childrenOf(step).length);
    if (first === undefined) return undefined;
    return withChildIds(step, (at) => ({ childPeerIds: peers.map((_, i) => first + at * peers.length + i) }));
  }

  #fillIds(steps: readonly Step[]): { operationId: number; steps: readonly Step[] } | undefined {
    const newStores = [
      ...new Set(steps.flatMap((s) => (s.kind === "addLearner" && s.peerId === 0 ? [s.storeId] : []))),
    ];
    const childIds = steps.flatMap(childrenOf).length;
    const first = this.#takeIds(1 + newStores.length + childIds);
    if (first === undefined) return undefined;
    const peerIdOf = (storeId: number) => first + 1 + newStores.indexOf(storeId);
    const child = first + 1 + newStores.length;
    const filled = steps.map((step): Step => {
      if (step.kind === "split") return withChildIds(step, (at) => ({ childRegionId: child + at }));
      const isNew = "peerId" in step && step.peerId === 0 && newStores.includes(step.storeId);
      return isNew ? { ...step, peerId: peerIdOf(step.storeId) } : step;
    });
    return { operationId: first, steps: filled };
  }

  #countInfluence(): Map<number, Mutable<Influence>> {
    const all = new Map<number, Mutable<Influence>>();
    const of = (storeId: number) => {
      return all.getOrInsertComputed(storeId, () => ({ ...NO_INFLUENCE }));
    };
    for (const operation of this.#running.values()) {
      const region = this.#view.regions.get(operation.regionId);
      if (region === undefined) continue;
      for (const step of operation.steps.slice(operation.currentStep)) addInfluence(step, region, of);
    }
    return all;
  }
}

function addInfluence(step: Step, region: RegionView, of: (storeId: number) => Mutable<Influence>): void {
  const isMember = "peerId" in step && region.peers.some((peer) => peer.peerId === step.peerId);
  if (step.kind === "addLearner") {
    const store = of(step.storeId);
    store.incoming++;
    if (isMember) return;
    store.regions++;
    store.sizeScore += regionScore(region);
  } else if (step.kind === "removePeer" && isMember) {
    const store = of(step.storeId);
    store.regions--;
    store.sizeScore -= regionScore(region);
  } else if (step.kind === "transferLeader" && region.leaderPeerId !== step.peerId) {
    of(step.storeId).leaders++;
    if (region.leaderStoreId !== 0) of(region.leaderStoreId).leaders--;
  }
}
