/**
 * testing: a group of peers over a network that delivers, loses and reorders only as a test says. Tests of raft/core
 * use it; it is no part of the library. Peers run in either mode over `MemoryStorage`, which survives `restart`.
 */
import { createRandom } from "@rhea/testkit";
import {
  confChangeOfEntry,
  EMPTY_CONF_STATE,
  LOCAL_APPEND_THREAD,
  LOCAL_APPLY_THREAD,
  MemoryStorage,
  RawNode,
} from "../index.js";
import type { ConfState, Entry, Message, PeerId, RaftConfig, ReadState } from "../index.js";

/** The options that a test may set for one peer. */
export type MemberOptions = Partial<Omit<RaftConfig, "id" | "storage" | "applied">>;

/** The options that a test may set for all peers, or for individual ones through `each`. */
export type GroupOptions = MemberOptions & {
  readonly voters?: readonly PeerId[];
  readonly learners?: readonly PeerId[];
  readonly each?: (id: PeerId) => MemberOptions;
};

/** One peer, with its disk and everything its state machine has received. */
export interface Member {
  readonly id: PeerId;
  readonly storage: MemoryStorage;
  readonly applied: Entry[];
  /** The contexts and indexes of answered reads. */
  readonly reads: { readonly context: string; readonly index: number }[];
  /** Work queued for the storage threads and not yet done; empty in the synchronous mode. */
  readonly writes: Message[];
  readonly applies: Message[];
  readonly isAsync: boolean;
  raw: RawNode;
}

/** A group under test. It starts at index 1, term 1, so that a membership exists from the start. */
export class Group {
  readonly members = new Map<PeerId, Member>();
  /** Messages sent but not yet delivered or lost. */
  inFlight: Message[] = [];
  /** Whether a message reaches its receiver; tests replace it to cut links. */
  passes: (m: Message) => boolean = () => true;
  /** Say whether a peer's storage threads do what they are told, in the asynchronous mode. */
  storesWrites: (id: PeerId) => boolean = () => true;
  appliesEntries: (id: PeerId) => boolean = () => true;
  readonly #options: MemberOptions;
  #each: (id: PeerId) => MemberOptions;

  constructor({ voters = [1, 2, 3], learners = [], each = () => ({}), ...options }: GroupOptions = {}) {
    this.#options = options;
    this.#each = each;
    const confState = conf({ voters, learners });
    for (const id of [...voters, ...learners]) {
      const storage = new MemoryStorage();
      storage.applySnapshot({ metadata: { confState, index: 1, term: 1 }, data: new Uint8Array() });
      storage.setHardState({ term: 1, vote: 0, commit: 1 });
      this.#add(id, storage, 1);
    }
  }

  get(id: PeerId): Member {
    const member = this.members.get(id);
    if (member === undefined) throw new Error(`no member ${id}`);
    return member;
  }

  raw(id: PeerId): RawNode {
    return this.get(id).raw;
  }

  /**
   * Starts a peer again from its disk, with an empty state machine that applies everything again; writes that waited
   * are lost.
   */
  restart(id: PeerId): void {
    const member = this.get(id);
    member.applied.length = 0;
    member.writes.length = 0;
    member.applies.length = 0;
    member.raw = this.#start(id, member.storage, member.storage.firstIndex() - 1);
  }

  /** Starts a peer that knows nothing: not even of which group it is a member. */
  join(id: PeerId): void {
    this.#add(id, new MemoryStorage(), 0);
  }

  /** Carries out all that one peer has to do; its messages go in transit. */
  work(id: PeerId): void {
    const member = this.get(id);
    for (let isBusy = true; isBusy;) {
      isBusy = member.raw.hasReady();
      if (isBusy && member.isAsync) this.handOut(id);
      else if (isBusy) this.#workInStep(member);
      while (member.writes.length > 0 && this.storesWrites(id)) {
        this.store(id);
        isBusy = true;
      }
      while (member.applies.length > 0 && this.appliesEntries(id)) {
        this.apply(id);
        isBusy = true;
      }
    }
  }

  /**
   * Takes what a peer with asynchronous writes has to do: its orders wait, and what may be sent at once goes in
   * transit.
   */
  handOut(id: PeerId): void {
    const member = this.get(id);
    if (!member.raw.hasReady()) return;
    const { messages, readStates } = member.raw.ready();
    recordReads(member, readStates);
    for (const m of messages) {
      if (m.to === LOCAL_APPEND_THREAD) member.writes.push(m);
      else if (m.to === LOCAL_APPLY_THREAD) member.applies.push(m);
      else if (this.passes(m)) this.inFlight.push(m);
    }
  }

  /** Makes the oldest write that waits durable, if one does, and sends what waited for it. */
  store(id: PeerId): void {
    const member = this.get(id);
    const order = member.writes.shift();
    if (order === undefined) return;
    const { term, vote, commit, snapshot, entries } = order;
    if (term + vote + commit > 0) member.storage.setHardState({ term, vote, commit });
    if (snapshot !== undefined) member.storage.applySnapshot(snapshot);
    member.storage.append(entries);
    this.#respond(member, order);
  }

  /** Applies the oldest batch that waits, if one does. */
  apply(id: PeerId): void {
    const member = this.get(id);
    const order = member.applies.shift();
    if (order === undefined) return;
    applyTo(member, order.entries);
    this.#respond(member, order);
  }

  #respond(member: Member, order: Message): void {
    for (const m of order.responses ?? []) {
      if (m.to === member.id) member.raw.step(m);
      else if (this.passes(m)) this.inFlight.push(m);
    }
  }

  #workInStep(member: Member): void {
    const ready = member.raw.ready();
    if (ready.hardState !== undefined) member.storage.setHardState(ready.hardState);
    if (ready.snapshot !== undefined) member.storage.applySnapshot(ready.snapshot);
    member.storage.append(ready.entries);
    this.inFlight.push(...ready.messages.filter((m) => this.passes(m)));
    applyTo(member, ready.committedEntries);
    recordReads(member, ready.readStates);
    member.raw.advance();
  }

  /** Takes out all that is in transit. */
  takeMessages(): Message[] {
    return this.inFlight.splice(0);
  }

  /** Delivers one message, if its receiver exists. */
  deliver(m: Message): void {
    this.members.get(m.to)?.raw.step(m);
  }

  /** Works and delivers until nothing is left to do. */
  settle(): void {
    for (;;) {
      for (const id of this.members.keys()) this.work(id);
      if (this.inFlight.length === 0) return;
      for (const m of this.takeMessages()) this.deliver(m);
    }
  }

  /** Elects a peer, over whatever links there are. */
  elect(id: PeerId): void {
    this.raw(id).campaign();
    this.settle();
  }

  tick(id: PeerId, ticks: number): void {
    for (let i = 0; i < ticks; i++) this.raw(id).tick();
  }

  /** Lets ticks pass at these peers, and the group settle after each. */
  run(ticks: number, ids: readonly PeerId[] = [...this.members.keys()]): void {
    for (let i = 0; i < ticks; i++) {
      for (const id of ids) this.raw(id).tick();
      this.settle();
    }
  }

  /** Lets a leader send one round of heartbeats, and the group settle. */
  beat(id: PeerId): void {
    this.run(1, [id]);
  }

  /** Proposes texts at a peer, and lets the group settle. */
  write(id: PeerId, ...texts: readonly string[]): void {
    for (const text of texts) this.raw(id).propose(Buffer.from(text));
    this.settle();
  }

  /** Cuts the given peers off from all others. */
  isolate(...ids: readonly PeerId[]): void {
    this.passes = (m) => ids.includes(m.from) === ids.includes(m.to);
  }

  heal(): void {
    this.passes = () => true;
  }

  /** Returns the ids of the peers that believe they lead. */
  leaders(): PeerId[] {
    return [...this.members.values()].filter(({ raw }) => raw.basicStatus().state === "leader").map(({ id }) => id);
  }

  #add(id: PeerId, storage: MemoryStorage, applied: number): void {
    const isAsync = { ...this.#options, ...this.#each(id) }.asyncStorageWrites === true;
    const raw = this.#start(id, storage, applied);
    this.members.set(id, { id, storage, applied: [], reads: [], writes: [], applies: [], isAsync, raw });
  }

  #start(id: PeerId, storage: MemoryStorage, applied: number): RawNode {
    const options = { ...this.#options, ...this.#each(id) };
    // A fixed sequence per peer, so that a run can be repeated; equal timeouts forever would let a peer that cannot win
    // elections keep those that could from trying.
    const { int: random } = createRandom(id);
    return new RawNode({ electionTick: 10, heartbeatTick: 1, random, ...options, id, storage, applied });
  }
}

/** Makes a group that peer 1 leads. */
export function led(options: GroupOptions = {}): Group {
  const group = new Group(options);
  group.elect(1);
  return group;
}

/** A membership in which all else is empty. */
export function conf(part: Partial<ConfState>): ConfState {
  return { ...EMPTY_CONF_STATE, ...part };
}

/** The texts `0`, `1`, ... */
export function numbered(count: number, prefix = ""): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}`);
}

function applyTo(member: Member, entries: readonly Entry[]): void {
  for (const entry of entries) {
    member.applied.push(entry);
    const change = confChangeOfEntry(entry);
    if (change !== undefined) member.raw.applyConfChange(change);
  }
}

function recordReads(member: Member, readStates: readonly ReadState[]): void {
  for (const { requestCtx, index } of readStates)
    member.reads.push({ context: Buffer.from(requestCtx).toString(), index });
}

/** Returns the user data of entries as text, leaving out empty and membership entries. */
export function texts(entries: readonly Entry[]): string[] {
  return entries.filter((e) => e.type === "normal" && e.data.length > 0).map((e) => Buffer.from(e.data).toString());
}
