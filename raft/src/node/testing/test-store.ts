/**
 * An in-process cluster for the host's tests: each store is a host on an in-memory disk, with a state machine that
 * records what it applied.
 */
import { deepEqual, equal } from "node:assert/strict";
import { deferred, silentLogger, type Logger, type RheaError } from "@rhea/common";
import { createRandom, TestDisk, TestNet, VirtualTime } from "@rhea/testkit";
import { FEATURE_LEVEL } from "@rhea/proto";
import type { ConfState } from "../../core/types.js";
import { bootNonceAfter } from "../../identity/boots.js";
import { claimIdentity, createIdentity, recordParticipation } from "../../identity/identity.js";
import { IncarnationRegistry } from "../../identity/incarnation-registry.js";
import { openLog } from "../../log/index.js";
import type { RaftLog } from "../../log/api.js";
import { fileSnapshotStorage } from "../../snapshot/index.js";
import type {
  StaleDiskCheckSettings,
  CommittedConfChange,
  CommittedEntry,
  HostLimits,
  PeerInfo,
  PeerStatus,
  RaftHost,
  RaftHostOptions,
  RaftNode,
  SavedSnapshot,
  SnapshotFiles,
  SnapshotOptions,
  SnapshotWriter,
  StateMachine,
  UnknownPeerMessage,
} from "../api.js";
import { createRaftHost } from "../host.js";
import { confStateOf } from "../members/reset-peers.js";

export const voter = (storeId: number, peerId = 10 + storeId): PeerInfo => ({ peerId, storeId, role: "voter" });
export const learner = (storeId: number, peerId = 10 + storeId): PeerInfo => ({ peerId, storeId, role: "learner" });

/** Peers as `11 12 13l`, with an `l` for a learner. */
export function rolesOf(peers: readonly PeerInfo[]): string {
  return peers.map(({ peerId, role }) => `${peerId}${role === "voter" ? "" : "l"}`).join(" ");
}

/** What a group's state machine has stored: it survives a kill. */
export interface GroupData {
  readonly groupId: number;
  readonly peerId: number;
  applied: number;
  appliedTerm: number;
  confState: ConfState;
  peers: readonly PeerInfo[];
  texts: string[];
}

/** A state machine that keeps the texts it is given, in order. */
export class TextMachine implements StateMachine {
  readonly data: GroupData;
  readonly #disk: TestDisk;
  readonly contexts: unknown[] = [];
  readonly dropped: { readonly context: unknown; readonly code: string; readonly maybeApplied: boolean }[] = [];
  readonly happened: string[] = [];
  /** What onConfChange answers. */
  accept: (change: CommittedConfChange) => boolean = () => true;
  /** Runs before an apply; may wait or throw. */
  beforeApply: ((entries: readonly CommittedEntry[]) => Promise<void> | undefined) | undefined;
  /** Runs before a snapshot is loaded. */
  beforeLoad: (() => Promise<void>) | undefined;
  /** Runs when a snapshot is being saved, after the state was captured. */
  duringSave: (() => Promise<void>) | undefined;
  /** Absent where the state is in memory. */
  readonly durableIndex?: () => number;

  constructor(data: GroupData, disk: TestDisk, isInMemory: boolean) {
    this.data = data;
    this.#disk = disk;
    if (!isInMemory) this.durableIndex = () => this.data.applied;
  }

  /** Makes every apply wait until what this returns is called. */
  holdApplying(): () => void {
    const gate = deferred();
    this.beforeApply = () => gate.promise;
    return () => {
      this.beforeApply = undefined;
      gate.resolve();
    };
  }

  /** What has happened of one kind, such as `snapshot`. */
  eventsOf(kind: string): string[] {
    return this.happened.filter((what) => what.startsWith(`${kind} `));
  }

  onApply(entries: readonly CommittedEntry[]): void | Promise<void> {
    const waiting = this.beforeApply?.(entries);
    if (waiting === undefined) {
      this.#apply(entries);
      return;
    }
    return waiting.then(() => this.#apply(entries));
  }

  onConfChange(change: CommittedConfChange): boolean {
    return this.accept(change);
  }

  onConfigurationCommitted(confState: ConfState, peers: readonly PeerInfo[], index: number): void {
    this.data.confState = confState;
    this.data.peers = peers;
    this.data.applied = Math.max(this.data.applied, index);
    this.happened.push(`configuration ${rolesOf(peers)}`);
  }

  onDropped(context: unknown, error: RheaError): void {
    this.dropped.push({ context, code: error.code, maybeApplied: error.details.maybeApplied ?? false });
  }

  onLeaderStart(term: number): void {
    this.happened.push(`leads ${term}`);
  }

  onLeaderStop(): void {
    this.happened.push("stops leading");
  }

  onError(error: RheaError): void {
    this.happened.push(`error ${error.message}`);
  }

  async onSnapshotSave(directory: string, writer: SnapshotWriter): Promise<SavedSnapshot> {
    if (this.durableIndex === undefined) {
      const captured = JSON.stringify(this.data.texts);
      await this.duringSave?.();
      await writer.write("texts", Buffer.from(captured));
      return writer.saved();
    }
    const { applied: index, appliedTerm: term, confState, peers, texts } = this.data;
    const file = await this.#disk.open(`${directory}/texts`, { create: true });
    await file.write(0, [Buffer.from(JSON.stringify(texts))]);
    await file.close();
    return { index, term, confState, peers, names: ["texts"] };
  }

  async onSnapshotLoad(files: SnapshotFiles, snapshot: SavedSnapshot): Promise<void> {
    await this.beforeLoad?.();
    const texts = JSON.parse((await files.read("texts")).toString()) as string[];
    const { index, term, confState, peers } = snapshot;
    Object.assign(this.data, { applied: index, appliedTerm: term, confState, peers, texts });
    this.happened.push(`snapshot ${index}`);
  }

  #apply(entries: readonly CommittedEntry[]): void {
    for (const { index, term, data, context } of entries) {
      if (data.length > 0) this.data.texts.push(Buffer.from(data).toString());
      if (context !== undefined) this.contexts.push(context);
      this.data.applied = index;
      this.data.appliedTerm = term;
    }
  }
}

/** One store of the cluster; `open` starts a process on its disk, `kill` ends it as SIGKILL does. */
export class TestStore {
  readonly storeId: number;
  readonly cluster: TestCluster;
  disk = new TestDisk();
  data = new Map<number, GroupData>();
  machines = new Map<number, TextMachine>();
  incarnation = 0;
  readonly lines: string[] = [];
  readonly fatal: RheaError[] = [];
  readonly unknown: UnknownPeerMessage[] = [];
  /** Create a peer when an initial message for one comes. */
  createsPeers = true;
  #host: RaftHost | undefined;
  #log: RaftLog | undefined;

  constructor(cluster: TestCluster, storeId: number) {
    this.cluster = cluster;
    this.storeId = storeId;
  }

  get name(): string {
    return `store-${this.storeId}`;
  }

  get isOpen(): boolean {
    return this.#host !== undefined;
  }

  get host(): RaftHost {
    if (this.#host === undefined) throw new Error(`${this.name} is not open`);
    return this.#host;
  }

  get log(): RaftLog {
    if (this.#log === undefined) throw new Error(`${this.name} is not open`);
    return this.#log;
  }

  node(groupId = 7): RaftNode {
    const node = this.host.group(groupId);
    if (node === undefined) throw new Error(`${this.name} has no group ${groupId}`);
    return node;
  }

  machine(groupId = 7): TextMachine {
    const machine = this.machines.get(groupId);
    if (machine === undefined) throw new Error(`${this.name} has no group ${groupId}`);
    return machine;
  }

  texts(groupId = 7): readonly string[] {
    return this.machine(groupId).data.texts;
  }

  /** Whether it has a peer of the group, which has applied this text. */
  hasApplied(text: string, groupId = 7): boolean {
    return this.machines.get(groupId)?.data.texts.includes(text) ?? false;
  }

  /** Proposes a text, which is its own context. */
  propose(text: string, groupId = 7): void {
    this.node(groupId).apply({ data: Buffer.from(text), context: text });
  }

  /** How far the peer on another store is, as this one sees it while it leads. */
  progressOf(other: TestStore): PeerStatus | undefined {
    const { progress } = this.node().status();
    return progress.find(({ storeId }) => storeId === other.storeId);
  }

  /** Makes fsyncs of paths that begin with `prefix` wait until what this returns is called. */
  holdSyncs(prefix = ""): () => void {
    const { disk } = this;
    const gate = deferred();
    disk.intercept = (call, path) => (call === "datasync" && path.startsWith(prefix) ? gate.promise : undefined);
    return () => {
      disk.intercept = undefined;
      gate.resolve();
    };
  }

  /** Starts the process; groups it knew are started again. */
  async open(limits: Partial<HostLimits> = {}): Promise<void> {
    const { time, net, rng } = this.cluster;
    const disk = this.disk;
    const { bootNonce, ...noting } = await this.#beginIncarnation(rng.bytes(16));
    const logger = recordingLogger(this.lines);
    const onFailed = (error: RheaError): void => void this.fatal.push(error);
    const log = await openLog({ disk, directory: "log", clock: time.clock, logger, onFailed });
    const { staleDiskCheck: authority } = this.cluster;
    const staleDiskCheck =
      authority === undefined
        ? undefined
        : {
            authority,
            isPdAway: () => this.cluster.isPdAway,
            lives: await IncarnationRegistry.open({ disk, directory: "log", onFailed }),
            ...noting,
          };
    const host = createRaftHost({
      staleDiskCheck,
      clusterId: 1,
      storeId: this.storeId,
      incarnation: this.incarnation,
      bootNonce,
      featureLevel: FEATURE_LEVEL,
      log,
      disk,
      snapshotDirectory: "snapshots",
      net: net.of(this.name),
      clock: time.clock,
      scheduler: time.scheduler,
      rng: createRandom(this.cluster.seed * 31 + this.storeId * 7 + this.incarnation),
      logger,
      limits,
      resolveStore: (storeId) => this.cluster.addresses.get(storeId) ?? `store-${storeId}`,
      onUnknownPeer: (message) => {
        this.unknown.push(message);
        if (this.createsPeers) this.addGroup(message.groupId, message.toPeer, []);
      },
      describeGroup: () => ({
        epoch: { confVer: 1, version: 1 },
        startKey: Buffer.from("a"),
        endKey: Buffer.from("z"),
      }),
      onFatal: onFailed,
      ...this.cluster.hostOptions,
    });
    this.#host = host;
    this.#log = log;
    const server = net.of(this.name).createServer();
    host.addServices(server);
    await server.listen(this.name);
    for (const data of this.data.values()) this.#startGroup(data, host);
    host.start();
  }

  /** Creates a peer of a group with the given members (none: it learns them from its leader). */
  addGroup(groupId: number, peerId: number, peers: readonly PeerInfo[]): RaftNode {
    const confState = confStateOf(peers);
    const data: GroupData = { groupId, peerId, applied: 0, appliedTerm: 0, confState, peers, texts: [] };
    this.data.set(groupId, data);
    return this.#startGroup(data, this.host);
  }

  /** Ends the process at once. What the disk has is kept. */
  kill(): void {
    this.cluster.net.kill(this.name);
    // Writes of the dead process must not reach the disk of its successor.
    this.disk = this.disk.clone();
    void this.host.close();
    this.#host = undefined;
    this.#log = undefined;
    this.machines = new Map();
    this.data = new Map([...this.data].map(([groupId, data]) => [groupId, { ...data, texts: [...data.texts] }]));
  }

  /** Copies the disk of a store that is down; calling what it returns brings the copy back. */
  image(): () => void {
    const { disk, data, incarnation } = this;
    const kept = { disk: disk.clone(), data: structuredClone(data), incarnation };
    return () => {
      Object.assign(this, kept);
    };
  }

  /** Advances the incarnation as a store does. */
  async #beginIncarnation(
    random: Uint8Array,
  ): Promise<{ bootNonce: Uint8Array; noteTakingPart?: (isPartly: boolean) => Promise<void> }> {
    if (this.cluster.staleDiskCheck === undefined) {
      this.incarnation++;
      return { bootNonce: random };
    }
    const { disk, storeId } = this;
    const places = { disk, logDirectory: "log", dataDirectory: "data" };
    if (this.incarnation === 0)
      await createIdentity(places, { clusterId: 1, storeId, name: this.name, uuid: this.name });
    const identity = await claimIdentity(places, random);
    this.incarnation = identity.incarnation;
    const bootNonce = bootNonceAfter(identity.earlierBoots, random);
    return { bootNonce, noteTakingPart: (isPartly) => recordParticipation(places, identity, isPartly) };
  }

  #startGroup(data: GroupData, host: RaftHost): RaftNode {
    const { groupId, peerId, applied, appliedTerm, confState, peers } = data;
    if (this.cluster.snapshots !== undefined) {
      const machine = new TextMachine({ ...data, texts: [] }, this.disk, true);
      this.machines.set(groupId, machine);
      const storage = fileSnapshotStorage({ disk: this.disk, directory: `state/${groupId}` });
      const snapshots: SnapshotOptions = { ...this.cluster.snapshots, storage };
      return host.createGroup({ groupId, peerId, stateMachine: machine, confState, peers, snapshots });
    }
    const machine = new TextMachine(data, this.disk, false);
    this.machines.set(groupId, machine);
    return host.createGroup({ groupId, peerId, stateMachine: machine, applied, appliedTerm, confState, peers });
  }
}

/** As many stores as the cluster has: a test takes no more. */
type LeaderFirst = [TestStore, TestStore, TestStore, TestStore, TestStore];

/** Some stores, a net and a clock. */
export class TestCluster {
  readonly seed: number;
  readonly time = new VirtualTime();
  readonly net = new TestNet(this.time, 1);
  readonly rng;
  readonly stores: TestStore[] = [];
  /** Set: state machines keep their state in memory, with this option. */
  snapshots: Omit<SnapshotOptions, "storage"> | undefined;
  readonly addresses = new Map<number, string>();
  /** Set: restarted stores opened from now on have to prove that their disk is not stale. */
  staleDiskCheck: StaleDiskCheckSettings["authority"] | undefined;
  /** The name under which the hosts get that check. */
  isPdAway = false;
  /** What all hosts opened from now on are given beside the usual. */
  hostOptions: Partial<RaftHostOptions> = {};

  constructor(seed = 1) {
    this.seed = seed;
    this.rng = createRandom(seed);
  }

  /** Opens `count` stores with one group (7) whose peers are 11, 12, ... */
  async start(count: number, groups: readonly number[] = [7], limits: Partial<HostLimits> = {}): Promise<void> {
    for (let id = 1; id <= count; id++) this.stores.push(new TestStore(this, id));
    for (const store of this.stores) await store.open(limits);
    for (const groupId of groups) this.addGroup(groupId);
  }

  /** Creates a group with all of its peers: by default a voter on every store. */
  addGroup(groupId: number, peers = this.stores.map(({ storeId }) => voter(storeId))): void {
    for (const { storeId, peerId } of peers) this.store(storeId).addGroup(groupId, peerId, peers);
  }

  /** Adds and opens a store without groups. */
  async addStore(limits: Partial<HostLimits> = {}): Promise<TestStore> {
    const store = new TestStore(this, this.stores.length + 1);
    this.stores.push(store);
    await store.open(limits);
    return store;
  }

  store(storeId: number): TestStore {
    const store = this.stores[storeId - 1];
    if (store === undefined) throw new Error(`no store ${storeId}`);
    return store;
  }

  get names(): string[] {
    return this.stores.map(({ name }) => name);
  }

  others(store: TestStore): TestStore[] {
    return this.stores.filter((other) => other !== store);
  }

  assertNoFatal(): void {
    for (const store of this.stores) deepEqual(store.fatal, [], `${store.name} met a fatal error`);
  }

  /** Runs an administrative request to its end and returns its error, if any. */
  async errorOf(request: Promise<unknown>, limitMs?: number): Promise<RheaError | undefined> {
    const outcome = follow(request);
    await this.time.until("the request ended", () => outcome.done || outcome.error !== undefined, limitMs);
    return outcome.error;
  }

  async succeed(request: Promise<unknown>): Promise<void> {
    const error = await this.errorOf(request);
    equal(error, undefined, error?.message);
  }

  /** The store that leads a group with the highest term, if one does. */
  leader(groupId = 7): TestStore | undefined {
    const leading = this.stores.filter((store) => store.isOpen && store.host.group(groupId)?.isLeader === true);
    return leading.sort((a, b) => b.node(groupId).term - a.node(groupId).term)[0];
  }

  /** Waits for a leader and returns its store. */
  async elected(groupId = 7, except?: TestStore): Promise<TestStore> {
    await this.time.until(`a leader of group ${groupId}`, () => {
      const leader = this.leader(groupId);
      return leader !== undefined && leader !== except;
    });
    return this.leader(groupId) as TestStore;
  }

  /** Waits for a leader, and returns its store followed by the others. */
  async leaderFirst(groupId = 7): Promise<LeaderFirst> {
    const leader = await this.elected(groupId);
    return [leader, ...this.others(leader)] as LeaderFirst;
  }

  /** Makes one store lead all of these groups. */
  async moveLeaders(groups: readonly number[], to: TestStore): Promise<void> {
    for (const groupId of groups) {
      const leader = await this.elected(groupId);
      follow(leader.node(groupId).transferLeadershipTo(to.node(groupId).peerId));
    }
    await this.time.until(`${to.name} leads`, () => groups.every((groupId) => to.node(groupId).isLeader));
  }

  /** Proposes a text at the leader and waits until all open stores of `stores` have applied it. */
  async write(text: string, stores: readonly TestStore[] = this.stores, groupId = 7): Promise<void> {
    const leader = await this.elected(groupId);
    leader.propose(text, groupId);
    await this.time.until(`"${text}" applied`, () =>
      stores.every((store) => !store.isOpen || store.hasApplied(text, groupId)),
    );
  }
}

/** Follows a promise without awaiting it. */
export function follow(promise: Promise<unknown>): { done: boolean; error: RheaError | undefined } {
  const state: ReturnType<typeof follow> = { done: false, error: undefined };
  promise.then(
    () => (state.done = true),
    (error: unknown) => (state.error = error as RheaError),
  );
  return state;
}

/** A logger that records warnings and errors. */
function recordingLogger(lines: string[]): Logger {
  const isEnabled = (level: string): boolean => level === "warn" || level === "error";
  const log: Logger["log"] = (level, message, fields = {}) => {
    if (isEnabled(level)) lines.push(`${level} ${message} ${JSON.stringify(fields)}`);
  };
  return { ...silentLogger, isEnabled, log };
}
