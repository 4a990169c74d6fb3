/** One store of a raft world: the real host, log and transport on a virtual disk, network and clock; can crash, come back, be lost. */
import {
  EMPTY_BYTES,
  InvariantError,
  readWholeFile,
  replaceFile,
  RheaError,
  silentLogger,
  type Disk,
  type Logger,
} from "@rhea/common";
import {
  createRaftHost,
  openLog,
  type HostLimits,
  type PeerInfo,
  type RaftHost,
  type RaftHostOptions,
  type RaftObserver,
  type RaftLog,
} from "@rhea/raft";
import type { ConfState } from "@rhea/raft";
import {
  createProcessTime,
  createSimDisk,
  pickPace,
  type EventQueue,
  type ProcessTime,
  type SimDisk,
  type SimNet,
  type SimRandom,
} from "@rhea/testkit";
import type { ConsensusChecker } from "../world/consensus-checker.js";
import { emptyState, loadState, RegisterMachine, removeState, type RegisterState } from "./register-machine.js";
import { LogAccount } from "./watched-log.js";

/** How the hosts of a world are set. */
export interface ProcessShape {
  readonly limits: Partial<HostLimits>;
  readonly segmentBytes: number;
  readonly cacheBytes: number;
  /** Chance that a batch takes a while to apply. */
  readonly slowApplyRatio: number;
  readonly persistMs: readonly [from: number, to: number];
  /** Clocks run at 1 - drift to 1 + drift. */
  readonly driftRatio: number;
}

/** What all stores of a world share. */
export interface RaftSetting {
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly net: SimNet;
  readonly checker: ConsensusChecker;
  readonly shape: ProcessShape;
  readonly logger: Logger | undefined;
  /** Groups of the first day, and their members. */
  readonly initialGroups: readonly { readonly groupId: number; readonly peers: readonly PeerInfo[] }[];
  addressOf(storeId: number): string | undefined;
  /** Plays PD at a boot: throws STALE_IDENTITY for a life below the newest seen. */
  register(storeId: number, incarnation: number): void;
  onLeader(store: RaftProcess, groupId: number, term: number): void;
  /** Entries of `firstTerm` and later were committed there. */
  onCommitted(store: RaftProcess, groupId: number, firstTerm: number): void;
  onMembers(store: RaftProcess, groupId: number, conf: ConfState, peers: readonly PeerInfo[], index: number): void;
  /** A snapshot's install became durable there, and is not carried out yet. */
  onInstall(store: RaftProcess): void;
  onAnswer(context: unknown): void;
  onDropped(context: unknown, error: RheaError): void;
  /** A refusal to start, or to go on, that damage on purpose explains. */
  onRefused(store: RaftProcess, error: RheaError): void;
  onViolation(error: Error): void;
  /** Something rare happened. */
  mark(name: string): void;
}

type ProcessNet = ReturnType<SimNet["processNet"]>;

/** A planned fault of the disk stops the process, as it should. */
function isPlannedFault(error: unknown): boolean {
  for (let at = error; at instanceof Error; at = at.cause)
    if ("code" in at && (at.code === "EIO" || at.code === "ENOSPC")) return true;
  return false;
}

/** What damage on purpose explains. */
function isRefusal(error: unknown): boolean {
  const { code } = RheaError.from(error);
  return code === "CORRUPTION" || code === "DISK_LOST" || code === "STALE_IDENTITY";
}

/** A store that can be killed and started again. */
export class RaftProcess {
  readonly #setting: RaftSetting;
  readonly storeId: number;
  readonly node: string;
  readonly disk: SimDisk;
  readonly account: LogAccount;
  #time: ProcessTime | undefined;
  #processNet: ProcessNet | undefined;
  #host: RaftHost | undefined;
  #log: RaftLog | undefined;
  #machines = new Map<number, RegisterMachine>();
  #condemned = new Set<number>();
  #syncedSizes: { syncs: number; path: string; bytes: number }[] = [];
  /** Its disk was damaged, replaced or set back on purpose: it may refuse, but must not lie. */
  isDamaged = false;
  /** Runs from an older image: nobody may listen to it, so that nothing it does counts. */
  isOutlaw = false;
  /** Refused for good: to be replaced. */
  isLost = false;
  #wasBorn = false;
  #life = 0;

  constructor(setting: RaftSetting, storeId: number) {
    this.#setting = setting;
    this.storeId = storeId;
    this.node = `s${storeId}`;
    this.disk = createSimDisk(setting.queue, setting.random);
    this.account = new LogAccount(storeId, setting.checker);
  }

  /** Undefined while down or starting. */
  get host(): RaftHost | undefined {
    return this.#host;
  }

  get log(): RaftLog | undefined {
    return this.#log;
  }

  get isUp(): boolean {
    return this.#time !== undefined;
  }

  /** Counts starts. */
  get life(): number {
    return this.#life;
  }

  get machines(): ReadonlyMap<number, RegisterMachine> {
    return this.#machines;
  }

  /** Groups that may not start here. */
  get condemned(): ReadonlySet<number> {
    return this.#condemned;
  }

  /** Frames synced by the running process, and the size of its newest segment then; oldest first. */
  get syncedSizes(): readonly { readonly syncs: number; readonly path: string; readonly bytes: number }[] {
    return this.#syncedSizes;
  }

  start(): void {
    const { queue, random, shape, net } = this.#setting;
    if (this.#time !== undefined || this.isLost) return;
    const own = createProcessTime(queue, random, {
      rate: 1 - shape.driftRatio + random.fraction() * 2 * shape.driftRatio,
      wallOffsetMs: random.between(-5_000, 5_000),
      pace: pickPace(random),
    });
    const network = net.processNet(this.node, own);
    this.#time = own;
    this.#life++;
    this.#processNet = network;
    this.#open(own, network).catch((error: unknown) => this.#fail(RheaError.from(error), own));
  }

  /** kill -9: what was written stays. */
  kill(): void {
    if (this.#time === undefined) return;
    this.#end();
    this.disk.detach();
  }

  /** Power loss: what was not synced may be gone. */
  crash(): void {
    if (this.#time === undefined) return;
    this.#end();
    this.disk.crash();
  }

  pause(durationMs: number): void {
    this.#time?.pause(durationMs);
  }

  jumpWall(deltaMs: number): void {
    this.#time?.jumpWall(deltaMs);
  }

  /** Ends the life of a group's peer here, which the configuration at `membershipIndex` does not have. */
  destroyPeer(groupId: number, membershipIndex: number): void {
    const own = this.#time;
    const view = this.disk.view();
    if (own === undefined || this.#host === undefined) return;
    this.#machines.delete(groupId);
    this.#condemned.delete(groupId);
    this.#host
      .destroyGroup(groupId, { confVer: membershipIndex, version: 1 })
      .then(() => removeState(view, groupId))
      .catch((error: unknown) => this.#fail(RheaError.from(error), own));
  }

  #noteSize(opened: RaftLog): void {
    const path = this.disk.files().findLast((name) => name.startsWith("/log/") && name.endsWith(".wal"));
    if (path !== undefined)
      this.#syncedSizes.push({ syncs: opened.stats().syncs, path, bytes: this.disk.sizeOf(path) });
    if (this.#syncedSizes.length > 64) this.#syncedSizes = this.#syncedSizes.slice(-48);
  }

  /** Reads the identity, and begins a new life. */
  async #beginLife(view: Disk): Promise<number> {
    await view.mkdir("/id");
    const isThere = (await view.stat("/id/identity")) !== undefined;
    if (!isThere && this.#wasBorn) throw new RheaError("DISK_LOST", `store ${this.storeId}: its identity is gone`);
    const before = isThere ? Number((await readWholeFile(view, "/id/identity")).toString()) : 0;
    const incarnation = before + 1;
    await replaceFile(view, "/id", "identity", Buffer.from(String(incarnation)));
    this.#wasBorn = true;
    if (!this.isOutlaw) this.#setting.register(this.storeId, incarnation);
    return incarnation;
  }

  async #open(own: ProcessTime, network: ProcessNet): Promise<void> {
    const isOwn = (): boolean => this.#time === own;
    const view = this.disk.view(own);
    const incarnation = await this.#beginLife(view);
    for (const directory of ["/data", "/snapshots"]) await view.mkdir(directory);
    const logger = this.#setting.logger ?? silentLogger;
    const opened = await openLog({
      disk: view,
      directory: "/log",
      clock: own.clock,
      logger,
      segmentBytes: this.#setting.shape.segmentBytes,
      cacheBytes: this.#setting.shape.cacheBytes,
      incarnation,
      onFailed: (error) => this.#fail(error, own),
    });
    if (!isOwn()) return;
    const { isOutlaw } = this;
    if (this.disk.files().some((name) => name.endsWith(".cut"))) this.#setting.mark("tornTailRecovered");
    if (!isOutlaw) this.account.open(opened, this.isDamaged);
    this.#condemned = this.#findCondemned(opened);
    this.#machines = new Map();
    const watched = isOutlaw
      ? opened
      : this.account.watch(
          opened,
          (groupId) => this.#host?.group(groupId),
          () => {
            if (isOwn()) this.#setting.onInstall(this);
          },
        );
    const observing = isOutlaw ? undefined : this.#observer(opened);
    const created = this.#createHost(own, view, { incarnation, log: watched, net: network.net, observer: observing });
    this.#log = watched;
    this.#host = created;
    this.#noteSize(opened);
    for (const { groupId, lifecycle } of opened.groups()) {
      if (lifecycle.state !== "live") continue;
      const stored = await loadState(view, groupId);
      if (!isOwn()) return;
      // The janitor may have destroyed it meanwhile.
      if (opened.group(groupId)?.lifecycle.state !== "live") continue;
      const state = stored?.peerId === lifecycle.peerId ? stored : this.#initialState(groupId, lifecycle.peerId);
      try {
        this.#startGroup(own, view, created, groupId, state);
      } catch (error) {
        if (!this.isDamaged || RheaError.from(error).code !== "CORRUPTION") throw error;
        this.#condemned.add(groupId);
        this.#setting.mark("groupCondemned");
      }
    }
    for (const { groupId, peers } of this.#setting.initialGroups) {
      const mine = peers.find((peer) => peer.storeId === this.storeId);
      if (mine === undefined || opened.group(groupId) !== undefined) continue;
      this.#startGroup(own, view, created, groupId, this.#initialState(groupId, mine.peerId));
    }
    const server = network.net.createServer();
    created.addServices(server);
    await server.listen(this.#setting.addressOf(this.storeId) ?? "");
    created.start();
  }

  #findCondemned(opened: RaftLog): Set<number> {
    const found = new Set<number>();
    for (const { groupId, lifecycle } of opened.groups()) {
      if (lifecycle.state !== "condemned") continue;
      if (!this.isDamaged)
        throw new InvariantError(
          `store ${this.storeId}: group ${groupId} is condemned on a disk that nobody harmed: ${lifecycle.reason}`,
        );
      found.add(groupId);
      this.#setting.mark("groupCondemned");
    }
    return found;
  }

  #createHost(
    own: ProcessTime,
    view: Disk,
    parts: Pick<RaftHostOptions, "incarnation" | "log" | "net" | "observer">,
  ): RaftHost {
    const { random, shape } = this.#setting;
    const created: RaftHost = createRaftHost({
      ...parts,
      clusterId: 1,
      storeId: this.storeId,
      bootNonce: random.bytes(16),
      featureLevel: 1,
      disk: view,
      snapshotDirectory: "/snapshots",
      clock: own.clock,
      scheduler: own.scheduler,
      rng: random,
      logger: this.#setting.logger ?? silentLogger,
      limits: shape.limits,
      resolveStore: (id) => this.#setting.addressOf(id),
      // What a sender has applied stands for the membership that it knows.
      describeGroup: (groupId) => ({
        epoch: { confVer: this.#machines.get(groupId)?.state.applied ?? 0, version: 1 },
        startKey: EMPTY_BYTES,
        endKey: EMPTY_BYTES,
      }),
      onUnknownPeer: ({ groupId, toPeer }) => {
        const peers: readonly PeerInfo[] = [];
        this.#startGroup(own, view, created, groupId, emptyState(toPeer, confStateOf(peers), peers));
      },
      onFatal: (error) => this.#fail(error, own),
    });
    return created;
  }

  #observer(opened: RaftLog): RaftObserver {
    return {
      onLeader: (groupId: number, peerId: number, term: number): void => {
        this.#setting.checker.onLeader(groupId, peerId, term, (index) => {
          const group = opened.group(groupId);
          if (group === undefined || index <= group.truncatedIndex) return -1;
          return index > group.lastIndex ? 0 : group.term(index);
        });
        this.#setting.onLeader(this, groupId, term);
      },
      onCommitted: (...[groupId, peerId, term, entries]: Parameters<ConsensusChecker["onCommitted"]>): void => {
        this.#setting.checker.onCommitted(groupId, peerId, term, entries);
        this.#setting.onCommitted(this, groupId, entries[0]?.term ?? 0);
        this.#noteSize(opened);
      },
    };
  }

  #startGroup(own: ProcessTime, view: Disk, running: RaftHost, groupId: number, state: RegisterState): void {
    const { random, shape, checker } = this.#setting;
    const { isOutlaw } = this;
    const machine = new RegisterMachine(state, {
      groupId,
      disk: view,
      persistDelayMs: () => random.between(shape.persistMs[0], shape.persistMs[1]),
      applyDelayMs: () => (shape.slowApplyRatio > 0 && random.chance(shape.slowApplyRatio) ? random.between(1, 20) : 0),
      later: (delayMs, run) => void own.scheduler.setTimer(delayMs, run),
      onState: (index, hash) => {
        if (!isOutlaw) checker.onState(groupId, machine.state.peerId, index, hash);
      },
      onMembers: (conf, peers, index) => {
        if (!isOutlaw) this.#setting.onMembers(this, groupId, conf, peers, index);
      },
      onAnswer: (context) => this.#setting.onAnswer(context),
      onDropped: (context, error) => this.#setting.onDropped(context, error),
      onSnapshotLoaded: () => {
        this.#setting.mark("snapshotLoaded");
        if (machine.state.confState.votersOutgoing.length > 0) this.#setting.mark("snapshotLoadedInJoint");
      },
      onError: (error) => this.#fail(error, own),
      onDiskFailed: (error) => this.#fail(RheaError.from(error), own),
    });
    const { applied, appliedTerm, confState, peers, peerId } = state;
    running.createGroup({ groupId, peerId, stateMachine: machine, applied, appliedTerm, confState, peers });
    this.#machines.set(groupId, machine);
    // What a group's first peers begin after is applied by definition.
    machine.state.applied = Math.max(machine.state.applied, running.group(groupId)?.applied ?? 0);
    if (machine.state.applied === 1) machine.state.appliedTerm = 1;
  }

  #initialState(groupId: number, peerId: number): RegisterState {
    const peers = this.#setting.initialGroups.find((group) => group.groupId === groupId)?.peers ?? [];
    const isFirst = peers.some((peer) => peer.peerId === peerId);
    return isFirst ? emptyState(peerId, confStateOf(peers), peers) : emptyState(peerId, confStateOf([]), []);
  }

  /** The process stops; whether that is a finding depends on why. */
  #fail(error: RheaError, own: ProcessTime): void {
    if (this.#time !== own) return;
    if (isPlannedFault(error)) this.#setting.mark("failStop");
    else if (this.isOutlaw) this.#setting.mark("outlawStopped");
    else if (this.isDamaged && isRefusal(error)) this.#setting.onRefused(this, error);
    else this.#setting.onViolation(error);
    this.kill();
  }

  #end(): void {
    this.#time?.kill();
    this.#processNet?.kill();
    this.#time = undefined;
    this.#processNet = undefined;
    this.#host = undefined;
    this.#log = undefined;
    this.#machines = new Map();
  }
}

/** Returns the configuration of a list of members. */
export function confStateOf(peers: readonly PeerInfo[]): ConfState {
  const ids = (role: PeerInfo["role"]): number[] =>
    peers.filter((peer) => peer.role === role).map(({ peerId }) => peerId);
  return { voters: ids("voter"), learners: ids("learner"), votersOutgoing: [], learnersNext: [], autoLeave: false };
}
