/**
 * The ground truth of a simulation, read from the memory of its processes: which ones serve, PD's metadata, and each
 * group's voters. The invariants are checked against this, and not against the operator's view. `leader`, `members` and
 * `regions` are only as current as the last `refresh`, and keep their values while processes are down.
 */
import { overlaps } from "@rhea/common";
import type { Pd } from "@rhea/pd";
import { PeerRole } from "@rhea/proto";
import type { RegionDescriptor, RunningStore } from "@rhea/store";
import type { SeenStore } from "../world/invariants.js";

type Leader = NonNullable<Pd["leading"]>;
/** A store in PD's metadata. */
export type KnownStore = ReturnType<Leader["cluster"]["stores"]["all"]>[number];

/** A process that has got as far as serving. */
export interface ServingProcess {
  readonly name: string;
  readonly node: string;
  readonly store?: RunningStore;
  readonly pd?: Pd;
}

/** A raft group, by the names of its stores or PD members. */
export interface Group {
  readonly title: string;
  /** Two sets while the configuration is joint: each needs a majority. */
  readonly voters: readonly (readonly string[])[];
  /** Learners too. */
  readonly peers: readonly string[];
}

/** Whether those that count are a quorum of the group. */
export function hasQuorum({ voters }: Group, counts: (name: string) => boolean): boolean {
  return voters.every((names) => names.filter(counts).length * 2 > names.length);
}

export class GroundTruth {
  readonly serving = new Set<ServingProcess>();
  /** The most recent PD leader. Its metadata stays readable here after its process ends. */
  leader: Leader | undefined;
  /** PD's members as its leader saw them last. */
  members: readonly { readonly name: string; readonly isVoter: boolean; readonly isLeaving: boolean }[] = [];
  /** Names of all that ever were members of PD. */
  readonly everMembers = new Set<string>();
  /** The newest descriptor of each region on any store, but for those that were merged away. */
  readonly regions = new Map<number, RegionDescriptor>();
  readonly #leaders = new WeakSet<Leader>();
  readonly #storeNames = new Map<number, string>();

  /** Brings everything up to date. */
  refresh(): this {
    for (const { name, store, pd } of this.serving) {
      const leading = pd?.leading;
      if (leading !== undefined) this.#observeLeader(leading);
      if (store === undefined) continue;
      this.#storeNames.set(store.storeId, name);
      for (const { state, descriptor } of store.engine.regions()) {
        if (state !== "live") continue;
        const known = this.regions.get(descriptor.regionId);
        if (known === undefined || epochSum(descriptor) > epochSum(known))
          this.regions.set(descriptor.regionId, descriptor);
      }
    }
    for (const region of this.regions.values())
      if ([...this.regions.values()].some((other) => supersedes(other, region))) this.regions.delete(region.regionId);
    return this;
  }

  /** All stores in PD's metadata, tombstones too. */
  get allStores(): readonly KnownStore[] {
    return this.leader?.cluster.stores.all() ?? [];
  }

  get stores(): readonly KnownStore[] {
    return this.allStores.filter(({ lifecycle }) => lifecycle !== "tombstone");
  }

  /** The stores of PD's metadata with the engines of their processes. */
  get engines(): SeenStore[] {
    const running = [...this.serving].map(({ store }) => store);
    return this.stores.map(({ name, storeId }) => ({
      node: name,
      storeId,
      engine: running.find((store) => store?.storeId === storeId)?.engine,
    }));
  }

  /** Names of PD's stores and members. */
  get names(): string[] {
    return [...this.stores, ...this.members].map(({ name }) => name);
  }

  /** Whether a name was a store or a member of PD, and is none any more. */
  hasLeft(name: string): boolean {
    const wasKnown = this.everMembers.has(name) || this.allStores.some((store) => store.name === name);
    return wasKnown && !this.names.includes(name);
  }

  get pdGroup(): Group {
    const voters = this.members.filter(({ isVoter }) => isVoter).map(({ name }) => name);
    return { title: "PD", voters: voters.length === 0 ? [] : [voters], peers: this.members.map(({ name }) => name) };
  }

  groupOf({ regionId, peers }: RegionDescriptor): Group {
    const namesOf = (...roles: PeerRole[]): string[] =>
      peers.filter(({ role }) => roles.includes(role)).map(({ storeId }) => this.#storeNames.get(storeId) ?? "");
    const { VOTER, LEARNER, INCOMING_VOTER, DEMOTING_VOTER } = PeerRole;
    return {
      title: `region ${regionId}`,
      voters: [namesOf(VOTER, INCOMING_VOTER), namesOf(VOTER, DEMOTING_VOTER)],
      peers: namesOf(VOTER, LEARNER, INCOMING_VOTER, DEMOTING_VOTER),
    };
  }

  /** PD's own group, and those of all regions. */
  get groups(): Group[] {
    return [this.pdGroup, ...[...this.regions.values()].map((region) => this.groupOf(region))];
  }

  /** Only a leader that was not seen before replaces `leader`, because a deposed one may still claim to lead. */
  #observeLeader(leading: Leader): void {
    if (!this.#leaders.has(leading)) this.leader = leading;
    this.#leaders.add(leading);
    if (leading !== this.leader) return;
    this.members = leading.members.list().map(({ name, voter, state }) => ({
      name: name ?? "",
      isVoter: voter === true,
      isLeaving: state === "removing",
    }));
    for (const { name } of this.members) this.everMembers.add(name);
  }
}

/**
 * Splits and merges raise the version, so of two overlapping descriptors the one with the lower version is outdated.
 */
function supersedes(a: RegionDescriptor, b: RegionDescriptor): boolean {
  return a.epoch.version > b.epoch.version && overlaps(a, b);
}

/** Orders the descriptors of one region: both counters only rise. */
function epochSum({ epoch }: RegionDescriptor): number {
  return epoch.confVer + epoch.version;
}
