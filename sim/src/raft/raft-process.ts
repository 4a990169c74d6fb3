/**
 * One store of a raft simulation: the real host, log and transport on a virtual disk, network and clock; can crash,
 * come back, be lost. An exit is a violation, unless an injected disk error caused it, or `isDamaged` or `hasStaleDisk`
 * allows it.
 */
import { EMPTY_BYTES, InvariantError, readWholeFile, replaceFile, RheaError, type Disk } from "@rhea/common";
import { createRaftHost, openLog } from "@rhea/raft";
import type { ConfState, HostLimits, PeerInfo, RaftHost, RaftLog, RaftObserver } from "@rhea/raft";
import { FEATURE_LEVEL } from "@rhea/proto";
import type { ConsensusChecker } from "../world/consensus-checker.js";
import { FINAL, isPlannedFault, SimProcess, type Incarnation } from "../world/sim-process.js";
import type { RangeMs, SimContext } from "../world/context.js";
import { emptyState, loadState, RegisterMachine, removeState, type RegisterState } from "./register-machine.js";
import { DurabilityChecker } from "./durability-checker.js";

/** How the hosts of a simulation are set. */
export interface ProcessParams {
  readonly limits: Partial<HostLimits>;
  readonly segmentBytes: number;
  readonly cacheBytes: number;
  /** Chance that a batch takes a while to apply. */
  readonly slowApplyRatio: number;
  readonly persistMs: RangeMs;
  /** Clocks run at 1 - drift to 1 + drift. */
  readonly driftRatio: number;
}

/** What all stores of a simulation share. */
export interface RaftProcessOptions extends SimContext {
  readonly checker: ConsensusChecker;
  readonly params: ProcessParams;
  /** The initial groups and their members. */
  readonly initialGroups: readonly { readonly groupId: number; readonly peers: readonly PeerInfo[] }[];
  addressOf(storeId: number): string;
  /** Stands in for PD at a boot: throws STALE_IDENTITY for an incarnation below the newest seen. */
  register(storeId: number, incarnation: number): void;
  onLeader(store: RaftProcess, groupId: number, term: number): void;
  /** Entries of `firstTerm` and later were committed there. */
  onCommitted(store: RaftProcess, groupId: number, firstTerm: number): void;
  onMembers(store: RaftProcess, groupId: number, conf: ConfState, peers: readonly PeerInfo[], index: number): void;
  /** A snapshot's install became durable there, and is not carried out yet. */
  onInstall(store: RaftProcess): void;
  onApplied(context: unknown): void;
  onDropped(context: unknown, error: RheaError): void;
}

/** Most frames here are smaller than a real sector, so a crash would hardly ever tear one. */
const SECTOR_BYTES = 64;

/** What one incarnation has opened. */
interface Running {
  readonly boot: Incarnation;
  readonly host: RaftHost;
  readonly log: RaftLog;
  readonly machines: Map<number, RegisterMachine>;
}

export class RaftProcess extends SimProcess<Running> {
  readonly storeId: number;
  readonly durability: DurabilityChecker;
  /** Groups that are marked corrupt (`condemned` in the log's API), and may not start here. */
  corruptGroups = new Set<number>();
  /**
   * Samples of the log's sync count and its newest segment's size, oldest first. `flipBit` uses them to damage only
   * bytes that recovery cannot take for a torn tail.
   */
  syncedSizes: { readonly syncs: number; readonly path: string; readonly bytes: number }[] = [];
  /** Its disk was damaged, replaced or rolled back on purpose: it may fail to start, but must not serve wrong data. */
  isDamaged = false;
  /**
   * The store runs from an older disk image without registering with PD, so the other stores must refuse it. It has
   * forgotten votes and entries by design, so it is hidden from the safety checks.
   */
  hasStaleDisk = false;
  readonly #context: RaftProcessOptions;
  #hasIdentity = false;

  constructor(context: RaftProcessOptions, storeId: number) {
    // Faults and addresses derive this network name from a peer's store ID.
    super(context, `s${storeId}`, context.params.driftRatio, SECTOR_BYTES);
    this.#context = context;
    this.storeId = storeId;
    this.durability = new DurabilityChecker(storeId, context.checker, context.onViolation);
  }

  /** Undefined while down or starting. */
  get host(): RaftHost | undefined {
    return this.running?.host;
  }

  get log(): RaftLog | undefined {
    return this.running?.log;
  }

  get machines(): ReadonlyMap<number, RegisterMachine> {
    return this.running?.machines ?? new Map();
  }

  leads(groupId: number): boolean {
    return this.host?.group(groupId)?.isLeader === true;
  }

  /** Ends the incarnation of a group's peer here, which the configuration at `membershipIndex` does not have. */
  destroyPeer(groupId: number, membershipIndex: number): void {
    if (this.running === undefined) return;
    const { boot, host, machines } = this.running;
    const view = this.disk.view();
    machines.delete(groupId);
    this.corruptGroups.delete(groupId);
    host
      .destroyGroup(groupId, { confVer: membershipIndex, version: 1 })
      .then(() => removeState(view, groupId))
      .catch(boot.onFatal);
  }

  protected async open(boot: Incarnation): Promise<void> {
    const { disk, clock, logger, net } = boot.env;
    const { segmentBytes, cacheBytes } = this.#context.params;
    const incarnation = await this.#beginIncarnation(disk);
    for (const directory of ["/data", "/snapshots"]) await disk.mkdir(directory);
    const opened = await openLog({
      disk,
      directory: "/log",
      clock,
      logger,
      segmentBytes,
      cacheBytes,
      incarnation,
      onFailed: boot.onFatal,
    });
    if (boot.isOver()) return;
    if (this.disk.files().some((name) => name.endsWith(".cut"))) this.#context.count("tornTailRecovered");
    if (!this.hasStaleDisk) this.durability.open(opened, this.isDamaged);
    this.corruptGroups = this.#findCorrupt(opened);
    const running = (this.running = this.#createHost(boot, opened, incarnation));
    this.#recordSize(opened);
    for (const { groupId, lifecycle } of opened.groups()) {
      if (lifecycle.state !== "live") continue;
      const stored = await loadState(disk, groupId);
      if (boot.isOver()) return;
      // The repairer may have destroyed it meanwhile.
      if (opened.group(groupId)?.lifecycle.state !== "live") continue;
      const state = stored?.peerId === lifecycle.peerId ? stored : this.#initialState(groupId, lifecycle.peerId);
      try {
        this.#startGroup(running, groupId, state);
      } catch (error) {
        if (!this.isDamaged || RheaError.from(error).code !== "CORRUPTION") throw error;
        this.corruptGroups.add(groupId);
        this.#context.count("groupMarkedCorrupt");
      }
    }
    for (const { groupId, peers } of this.#context.initialGroups) {
      const mine = peers.find((peer) => peer.storeId === this.storeId);
      if (mine === undefined || opened.group(groupId) !== undefined) continue;
      this.#startGroup(running, groupId, this.#initialState(groupId, mine.peerId));
    }
    const server = net.createServer();
    running.host.addServices(server);
    await server.listen(this.#context.addressOf(this.storeId));
    running.host.start();
  }

  protected onFailure(error: RheaError): void {
    const { count, onViolation } = this.#context;
    if (isPlannedFault(error)) count("failStop");
    else if (this.hasStaleDisk) count("outlawStopped");
    else if (this.isDamaged && FINAL.has(error.code)) {
      count(`refused ${error.code}`);
      this.isLost = true;
    } else onViolation(error);
  }

  #recordSize(opened: RaftLog): void {
    const path = this.disk.files().findLast((name) => name.startsWith("/log/") && name.endsWith(".wal"));
    if (path !== undefined) this.syncedSizes.push({ syncs: opened.stats().syncs, path, bytes: this.disk.sizeOf(path) });
    if (this.syncedSizes.length > 64) this.syncedSizes = this.syncedSizes.slice(-48);
  }

  /** Reads the identity, and begins a new incarnation. */
  async #beginIncarnation(view: Disk): Promise<number> {
    await view.mkdir("/id");
    const isThere = (await view.stat("/id/identity")) !== undefined;
    if (!isThere && this.#hasIdentity) throw new RheaError("DISK_LOST", `store ${this.storeId}: its identity is gone`);
    const before = isThere ? Number((await readWholeFile(view, "/id/identity")).toString()) : 0;
    const incarnation = before + 1;
    await replaceFile(view, "/id", "identity", Buffer.from(String(incarnation)));
    this.#hasIdentity = true;
    if (!this.hasStaleDisk) this.#context.register(this.storeId, incarnation);
    return incarnation;
  }

  #findCorrupt(opened: RaftLog): Set<number> {
    const found = new Set<number>();
    for (const { groupId, lifecycle } of opened.groups()) {
      if (lifecycle.state !== "condemned") continue;
      if (!this.isDamaged)
        throw new InvariantError(
          `store ${this.storeId}: group ${groupId} is marked corrupt on a disk that nobody harmed: ${lifecycle.reason}`,
        );
      found.add(groupId);
      this.#context.count("groupMarkedCorrupt");
    }
    return found;
  }

  #createHost(boot: Incarnation, opened: RaftLog, incarnation: number): Running {
    const onInstall = (): void => {
      if (!boot.isOver()) this.#context.onInstall(this);
    };
    const log = this.hasStaleDisk
      ? opened
      : this.durability.watch(opened, (groupId) => this.host?.group(groupId), onInstall);
    const host = createRaftHost({
      ...boot.env,
      log,
      incarnation,
      observer: this.hasStaleDisk ? undefined : this.#observer(opened),
      clusterId: 1,
      storeId: this.storeId,
      bootNonce: boot.env.rng.bytes(16),
      featureLevel: FEATURE_LEVEL,
      snapshotDirectory: "/snapshots",
      limits: this.#context.params.limits,
      resolveStore: (id) => this.#context.addressOf(id),
      // What a sender has applied stands for the membership that it knows.
      describeGroup: (groupId) => ({
        epoch: { confVer: this.machines.get(groupId)?.state.applied ?? 0, version: 1 },
        startKey: EMPTY_BYTES,
        endKey: EMPTY_BYTES,
      }),
      onUnknownPeer: ({ groupId, toPeer }) =>
        this.#startGroup(running, groupId, emptyState(toPeer, confStateOf([]), [])),
      onFatal: boot.onFatal,
    });
    const running: Running = { boot, host, log, machines: new Map() };
    return running;
  }

  #observer(opened: RaftLog): RaftObserver {
    return {
      onLeader: (groupId, peerId, term) => {
        this.#context.checker.onLeader(groupId, peerId, term, (index) => {
          const group = opened.group(groupId);
          if (group === undefined || index <= group.truncatedIndex) return -1;
          return index > group.lastIndex ? 0 : group.term(index);
        });
        this.#context.onLeader(this, groupId, term);
      },
      onCommitted: (groupId, peerId, term, entries) => {
        this.#context.checker.onCommitted(groupId, peerId, term, entries);
        this.#context.onCommitted(this, groupId, entries[0]?.term ?? 0);
        this.#recordSize(opened);
      },
    };
  }

  #startGroup({ boot, host, machines }: Running, groupId: number, state: RegisterState): void {
    const { random, params, checker } = this.#context;
    const { hasStaleDisk } = this;
    const machine = new RegisterMachine(state, {
      groupId,
      disk: boot.env.disk,
      persistDelayMs: () => random.between(...params.persistMs),
      applyDelayMs: () =>
        params.slowApplyRatio > 0 && random.chance(params.slowApplyRatio) ? random.between(1, 20) : 0,
      later: (delayMs, run) => void boot.env.scheduler.setTimer(delayMs, run),
      onState: (index, hash) => {
        if (!hasStaleDisk) checker.onState(groupId, machine.state.peerId, index, hash);
      },
      onMembers: (conf, peers, index) => {
        if (!hasStaleDisk) this.#context.onMembers(this, groupId, conf, peers, index);
      },
      onApplied: (context) => this.#context.onApplied(context),
      onDropped: (context, error) => this.#context.onDropped(context, error),
      onSnapshotLoaded: () => {
        this.#context.count("snapshotLoaded");
        if (machine.state.confState.votersOutgoing.length > 0) this.#context.count("snapshotLoadedInJoint");
      },
      onError: boot.onFatal,
      onDiskFailed: boot.onFatal,
    });
    const { applied, appliedTerm, confState, peers, peerId } = state;
    host.createGroup({ groupId, peerId, stateMachine: machine, applied, appliedTerm, confState, peers });
    machines.set(groupId, machine);
    // The log of a group's initial peers begins after index 1 of term 1, which counts as applied.
    machine.state.applied = Math.max(machine.state.applied, host.group(groupId)?.applied ?? 0);
    if (machine.state.applied === 1) machine.state.appliedTerm = 1;
  }

  #initialState(groupId: number, peerId: number): RegisterState {
    const peers = this.#context.initialGroups.find((group) => group.groupId === groupId)?.peers ?? [];
    const isFirst = peers.some((peer) => peer.peerId === peerId);
    return isFirst ? emptyState(peerId, confStateOf(peers), peers) : emptyState(peerId, confStateOf([]), []);
  }
}

/** Returns the configuration of a list of members. */
export function confStateOf(peers: readonly PeerInfo[]): ConfState {
  const ids = (role: PeerInfo["role"]): number[] =>
    peers.filter((peer) => peer.role === role).map(({ peerId }) => peerId);
  return { voters: ids("voter"), learners: ids("learner"), votersOutgoing: [], learnersNext: [], autoLeave: false };
}
