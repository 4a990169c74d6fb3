/**
 * What all replicas of a region agree on at one applied index, apart from its rows. `Region` shows it read-only, and
 * hands out this writable form only to the outcome of an entry (`Region.advance`).
 */
import { InvariantError, type Clock } from "@rhea/common";
import type { ConfState } from "@rhea/raft";
import type { RegionDescriptor } from "../format/descriptor.js";
import type { MergeState } from "../format/merge-state.js";
import type { ApplyState, HistoryClock, RegionFence, RegionRecord } from "../format/region-record.js";
import type { RegionSessions } from "../sessions/region-sessions.js";
import { checkEpochRises } from "./invariants.js";
import { PolicyIndex } from "./policies/policy-index.js";
import { RegionTime } from "./region-time.js";
import { IntentIndex } from "./transactions/intent-index.js";

/** What a region starts from: its stored records. */
export interface StoredRegion {
  readonly record: RegionRecord;
  readonly applied: ApplyState;
  readonly sessions: RegionSessions;
  /** Default: the region has none. */
  readonly intents?: IntentIndex;
  /** Default: the region has none. */
  readonly policies?: PolicyIndex;
}

/** The peer that stores the state. */
interface Owner {
  readonly context: { readonly env: { readonly clock: Clock }; readonly ranges: { touch(): void } };
  markRecordDirty(): void;
}

export class ReplicatedState {
  appliedIndex: number;
  appliedTerm: number;
  /** Where a sequence without a row starts. */
  sequenceFloor: number;
  historyClock: HistoryClock | undefined;
  intents: IntentIndex;
  policies: PolicyIndex;
  readonly sessions: RegionSessions;
  readonly time: RegionTime;
  readonly #owner: Owner;
  #revision: number;
  // The region's record holds these, so each setter has it stored with the next batch.
  #descriptor: RegionDescriptor;
  #confState: ConfState;
  #mergeState: MergeState | undefined;
  #fence: RegionFence | undefined;

  constructor(owner: Owner, { record, applied, sessions, intents, policies }: StoredRegion) {
    this.#owner = owner;
    this.appliedIndex = applied.index;
    this.appliedTerm = applied.term;
    this.#revision = applied.revision;
    this.sequenceFloor = applied.sequenceFloor ?? 0;
    this.historyClock = applied.historyClock;
    this.intents = intents ?? new IntentIndex();
    this.policies = policies ?? new PolicyIndex();
    this.sessions = sessions;
    this.time = new RegionTime(owner.context.env.clock, applied.timestamp);
    this.#descriptor = record.descriptor;
    this.#confState = record.confState;
    this.#mergeState = record.mergeState;
    this.#fence = record.fence;
  }

  /** Writes so far. Invariant: it never falls. */
  get revision(): number {
    return this.#revision;
  }

  set revision(revision: number) {
    if (revision >= this.#revision) this.#revision = revision;
    else
      throw new InvariantError(
        `region ${this.#descriptor.regionId}: revision ${this.#revision} would become ${revision}`,
      );
  }

  get descriptor(): RegionDescriptor {
    return this.#descriptor;
  }

  get confState(): ConfState {
    return this.#confState;
  }

  get mergeState(): MergeState | undefined {
    return this.#mergeState;
  }

  get fence(): RegionFence | undefined {
    return this.#fence;
  }

  /** Takes a new range, epoch or member list. Throws InvariantError if the epoch falls. */
  setDescriptor(descriptor: RegionDescriptor, confState: ConfState = this.#confState): void {
    checkEpochRises(this.#descriptor, descriptor);
    this.#confState = confState;
    this.overrideDescriptor(descriptor);
  }

  /** Accepts any epoch, because a peer without data has only that of the message which created it. */
  overrideDescriptor(descriptor: RegionDescriptor): void {
    this.#descriptor = descriptor;
    this.#owner.context.ranges.touch();
    this.#owner.markRecordDirty();
  }

  setMergeState(mergeState: MergeState | undefined): void {
    this.#mergeState = mergeState;
    this.#owner.context.ranges.touch();
    this.#owner.markRecordDirty();
  }

  setFence(fence: RegionFence | undefined): void {
    this.#fence = fence;
    this.#owner.markRecordDirty();
  }
}
