/**
 * One seed, one run of consensus alone: hosts with their log, snapshots and transport, a small replicated state, clients and a nemesis, all
 * on virtual time. First chaos; then everything heals, and the world must elect, commit, and be equal byte for byte.
 */
import { InvariantError, RheaError, type Logger } from "@rhea/common";
import {
  appendListModel,
  checkLinearizable,
  createHistory,
  type AppendListOp,
  type AppendListResult,
  type History,
} from "@rhea/history";
import { RaftMethods, type RaftBatchInit, type RaftBatchReplyInit } from "@rhea/proto";
import type { ConfState, PeerInfo } from "@rhea/raft";
import {
  EventQueue,
  createProcessTime,
  createRandom,
  createSimNet,
  createWalls,
  type SimNet,
  type SimRandom,
} from "@rhea/testkit";
import { createConsensusChecker } from "../world/consensus-checker.js";
import { banish } from "./disk-harm.js";
import { createFigureEightScene, type FigureEightScene } from "./figure-eight-scene.js";
import { shapeWorld, type Flavour, type WorldShape } from "./flavours.js";
import { Janitor } from "./raft-janitor.js";
import { RaftClients } from "./raft-clients.js";
import { RaftNemesis } from "./raft-nemesis.js";
import { judgeListOrder } from "./list-order.js";
import { confStateOf, RaftProcess, type RaftSetting } from "./raft-process.js";
import { whatIsMissing } from "./raft-convergence.js";

export interface RaftWorldOptions {
  /** Default: by the seed. */
  readonly flavour?: Flavour;
  /** Gets what the stores log; default: nobody. */
  readonly logger?: Logger;
}

export interface RaftWorldReport {
  readonly seed: number;
  readonly flavour: Flavour;
  /** Why it failed, or undefined. */
  readonly failure: string | undefined;
  readonly virtualMs: number;
  readonly events: number;
  readonly operations: number;
  readonly completed: number;
  /** How often each fault was done and each rare case seen. */
  readonly marks: Readonly<Record<string, number>>;
  /** Digest of all that happened: equal seeds give equal traces. */
  readonly trace: string;
}

const HEAL_LIMIT_MS = 20_000;
const STEP_MS = 50;
/** A history whose general check needs more is left to the check against the final lists: many appends are open. */
const MAX_CHECK_STEPS = 10_000;
/** On the wire: see the host's message codec. */
const APPEND_RESPONSE = 4;
const VOTE_RESPONSE = 6;

/** Runs one world to its end. Never throws for a finding: the report has it. */
export async function runRaftWorld(seed: number, options: RaftWorldOptions = {}): Promise<RaftWorldReport> {
  const world = new RaftWorld(seed, options);
  await world.heal(await world.chaos());
  return world.end();
}

class RaftWorld {
  readonly #seed: number;
  readonly #random: SimRandom;
  readonly #queue = new EventQueue();
  readonly #net: SimNet;
  readonly #checker = createConsensusChecker();
  readonly #shape: WorldShape;
  readonly #violations: Error[] = [];
  readonly #marks: Record<string, number> = {};
  readonly #ports = new Map<number, number>();
  #lastStoreId = 0;
  #lastPeerId = 100;
  readonly #groups: number[];
  readonly #initialGroups: RaftSetting["initialGroups"];
  #stores: RaftProcess[] = [];
  readonly #met = new Set<string>();
  readonly #history: History<AppendListOp, AppendListResult>;
  readonly #clients: RaftClients;
  readonly #setting: RaftSetting;
  readonly #janitor: Janitor;
  readonly #nemesis: RaftNemesis;
  readonly #scene: FigureEightScene;
  #swept = 0;
  #isHealing = false;

  constructor(seed: number, options: RaftWorldOptions) {
    this.#seed = seed;
    const queue = this.#queue;
    const random = (this.#random = createRandom(seed));
    const net = (this.#net = createSimNet(queue, random));
    const walls = createWalls(net);
    const shape = (this.#shape = shapeWorld(random, options.flavour));
    Object.assign(net.faults, { unreliable: [RaftMethods.Messages.path], ghostRatio: shape.ghostRatio });
    this.#groups = Array.from({ length: shape.groups }, (_, i) => i + 1);
    this.#initialGroups = this.#placeGroups();
    this.#history = createHistory(createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 }).clock);
    const shared = {
      queue,
      random,
      groups: this.#groups,
      mark: (name: string) => this.#mark(name),
      stores: () => this.#stores,
    };
    const newPeerId = (): number => this.#newPeerId();
    this.#clients = new RaftClients({ ...shared, history: this.#history, ...shape.clients });
    this.#setting = this.#createSetting(options.logger);
    this.#janitor = new Janitor({
      ...shared,
      newPeerId,
      replicas: shape.replicas,
      nowMs: () => queue.nowMs,
      replace: (lost) => {
        const fresh = this.#addStore();
        this.#stores = this.#stores.map((store) => (store === lost ? fresh : store));
        fresh.start();
      },
    });
    this.#nemesis = new RaftNemesis({
      ...shared,
      net,
      walls,
      newPeerId,
      janitor: this.#janitor,
      hasMet: (store, other) => this.#met.has(meeting(store, other)),
      weights: shape.weights,
      restMs: shape.restMs,
      move: (storeId) => this.#ports.set(storeId, (this.#ports.get(storeId) ?? 7410) + 1),
    });
    this.#scene = createFigureEightScene({ ...shared, walls });
    this.#net.tap = (from, to, path, message, isAnswer) => this.#tap(from, to, path, message, isAnswer);
  }

  /** Returns whether nothing was found. */
  async chaos(): Promise<boolean> {
    for (const { groupId, peers } of this.#initialGroups)
      this.#janitor.onMembers(groupId, confStateOf(peers), peers, 0);
    for (let i = 0; i < this.#shape.hosts; i++) this.#stores.push(this.#addStore());
    for (const store of this.#stores) store.start();
    let isSound = await this.#step(400);
    this.#clients.start();
    this.#nemesis.start();
    const chaosEndMs = this.#queue.nowMs + this.#shape.chaosMs;
    let nextSceneMs = this.#queue.nowMs + this.#random.between(100, 600);
    while (isSound && this.#queue.nowMs < chaosEndMs) {
      isSound = await this.#step(STEP_MS);
      if (this.#shape.scenes && this.#queue.nowMs >= nextSceneMs && !this.#scene.isRunning) {
        nextSceneMs = this.#queue.nowMs + this.#random.between(50, 400);
        this.#scene.begin(this.#random.pick(this.#groups));
      }
    }
    return isSound;
  }

  /** Ends all harm and waits for the world to converge. */
  async heal(wasSound: boolean): Promise<void> {
    let isSound = wasSound;
    this.#scene.end();
    this.#nemesis.stop();
    this.#clients.stop();
    this.#isHealing = true;
    const healedMs = this.#queue.nowMs;
    while (isSound) {
      isSound = await this.#step(STEP_MS);
      if (!isSound) break;
      const missing =
        this.#clients.waiting > 0
          ? `${this.#clients.waiting} clients wait`
          : this.#janitor.isTidy
            ? whatIsMissing(this.#stores, this.#groups, this.#janitor)
            : `something lost is not replaced: ${this.#janitor.describe()}`;
      if (missing === undefined) break;
      if (this.#queue.nowMs > healedMs + HEAL_LIMIT_MS) {
        this.#violations.push(new InvariantError(`did not converge within ${HEAL_LIMIT_MS} ms of healing: ${missing}`));
        break;
      }
    }
  }

  /** Judges the history and stops the stores. */
  end(): RaftWorldReport {
    if (this.#net.ghosts > 0) this.#marks["ghost"] = this.#net.ghosts;
    if (this.#violations.length === 0) {
      const disorder = judgeListOrder(this.#history.operations(), (key) => this.#finalList(key));
      if (disorder !== undefined) this.#violations.push(new InvariantError(`not linearizable: ${disorder}`));
      const verdict = checkLinearizable(this.#history, appendListModel(), { maxStepsPerKey: MAX_CHECK_STEPS });
      if (!verdict.ok && verdict.kind === "undecided") this.#mark("historyTooOpen");
      else if (!verdict.ok)
        this.#violations.push(
          new InvariantError(`not linearizable (${verdict.kind}): key ${verdict.key}\n${verdict.witness}`),
        );
    }
    for (const store of this.#stores) store.kill();
    const { completed } = this.#clients;
    return {
      seed: this.#seed,
      flavour: this.#shape.flavour,
      failure: this.#violations[0]?.message,
      virtualMs: Math.round(this.#queue.nowMs),
      events: this.#queue.count,
      operations: this.#history.operations().length,
      completed,
      marks: this.#marks,
      trace: `${this.#queue.count}/${this.#net.delivered}/${this.#checker.checked}/${completed}/${this.#net.digest}`,
    };
  }

  #mark(name: string): void {
    this.#marks[name] = (this.#marks[name] ?? 0) + 1;
  }

  #newPeerId(): number {
    return ++this.#lastPeerId;
  }

  #placeGroups(): RaftSetting["initialGroups"] {
    return this.#groups.map((groupId) => {
      const storeIds = Array.from({ length: this.#shape.hosts }, (_, i) => i + 1);
      const peers = Array.from({ length: this.#shape.replicas }, (): PeerInfo => {
        const [storeId = 0] = storeIds.splice(this.#random.int(storeIds.length), 1);
        return { peerId: this.#newPeerId(), storeId, role: "voter" };
      });
      return { groupId, peers };
    });
  }

  /** Power loss within 3 ms, and rather sooner than later. */
  #crashSoon(store: RaftProcess, name: string): void {
    if (!this.#nemesis.isActive) return;
    const { life } = store;
    this.#queue.plan(this.#random.fraction() ** 2 * 3, () => {
      if (store.life !== life || !store.isUp || store.isOutlaw) return;
      this.#mark(name);
      this.#nemesis.strike(store, "crashNow");
    });
  }

  /** What the stores are given, and what happens when they report. */
  #createSetting(logger: Logger | undefined): RaftSetting {
    return {
      queue: this.#queue,
      random: this.#random,
      net: this.#net,
      checker: this.#checker,
      mark: (name) => this.#mark(name),
      initialGroups: this.#initialGroups,
      shape: this.#shape.process,
      logger,
      addressOf: (storeId) => `s${storeId}:${this.#ports.get(storeId) ?? 7410}`,
      register: (storeId, incarnation) => this.#janitor.register(storeId, incarnation),
      onLeader: (store, groupId, term) => this.#onLeader(store, groupId, term),
      onMembers: (store, groupId, conf, peers, index) => this.#onMembers(store, groupId, conf, peers, index),
      onCommitted: (store, groupId, firstTerm) => this.#scene.onCommitted(store, groupId, firstTerm),
      onInstall: (store) => {
        if (this.#random.chance(this.#shape.crashAtInstallRatio)) this.#crashSoon(store, "crashAtInstall");
      },
      onAnswer: (context) => this.#clients.onAnswer(context),
      onDropped: (context, error) => this.#clients.onDropped(context, error),
      onRefused: (store, error) => {
        this.#mark(`refused ${error.code}`);
        store.isLost = true;
      },
      onViolation: (error) => void this.#violations.push(error),
    };
  }

  #onLeader(store: RaftProcess, groupId: number, term: number): void {
    this.#mark("elected");
    this.#scene.onLeader(store, groupId, term);
    if (this.#nemesis.isActive && this.#random.chance(this.#shape.cutNewLeaderRatio)) {
      this.#mark("newLeaderCut");
      this.#nemesis.cutOff(store, 50, 500);
    }
    // Whoever leads by then has said much, and may have little of it on disk.
    if (this.#random.chance(this.#shape.crashNewLeaderRatio)) this.#crashSoon(store, "newLeaderCrashed");
  }

  #onMembers(store: RaftProcess, groupId: number, conf: ConfState, peers: readonly PeerInfo[], index: number): void {
    this.#janitor.onMembers(groupId, conf, peers, index);
    if (conf.votersOutgoing.length === 0) return;
    this.#mark("jointEntered");
    const isLeader = store.host?.group(groupId)?.isLeader === true;
    if (!isLeader || !this.#nemesis.isActive || !this.#random.chance(0.5)) return;
    this.#mark("leaderStruckInJoint");
    if (this.#random.chance(0.5)) {
      // The new half is on its own with the leader: before the others hear that the change is committed.
      const isNew = ({ peerId }: PeerInfo): boolean => !conf.votersOutgoing.includes(peerId);
      this.#nemesis.divide([store.node, ...peers.filter(isNew).map(({ storeId }) => `s${storeId}`)], 150, 500);
      return;
    }
    this.#queue.plan(this.#random.fraction() ** 2 * 20, () => {
      if (this.#random.chance(0.3)) this.#nemesis.cutOff(store, 100, 500);
      else if (store.isUp && !store.isOutlaw) this.#nemesis.strike(store, this.#random.chance(0.5) ? "kill" : "crash");
    });
  }

  #addStore(): RaftProcess {
    return new RaftProcess(this.#setting, ++this.#lastStoreId);
  }

  #judge(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#violations.push(RheaError.from(error));
    }
  }

  /** Judges what goes over the wire: votes and acknowledgements must be durable, and stale lives refused. */
  #tap(from: string, to: string, path: string, message: unknown, isAnswer: boolean): void {
    if (path !== RaftMethods.Messages.path) return;
    const sender = this.#stores.find(({ node }) => node === from);
    if (sender === undefined || sender.isOutlaw) return;
    if (isAnswer) {
      const asker = this.#stores.find(({ node }) => node === to);
      const { handshake } = message as RaftBatchReplyInit;
      if (handshake === undefined || handshake === null || asker === undefined) return;
      if (asker.isOutlaw && this.#hasMetNewer(sender, asker))
        this.#violations.push(
          new InvariantError(`stale identity: ${from} accepts ${to}, which runs from an older image`),
        );
      this.#met.add(meeting(sender, asker));
      return;
    }
    this.#judge(() => {
      for (const { type, groupId = 0, fromPeer = 0, toPeer = 0, reject, index = 0, term = 0 } of (
        message as RaftBatchInit
      ).messages ?? []) {
        if (reject === true) continue;
        if (type === APPEND_RESPONSE) sender.account.checkAck(groupId, fromPeer, term, index);
        else if (type === VOTE_RESPONSE) sender.account.checkVote(groupId, fromPeer, term, toPeer);
      }
    });
  }

  /** The life before the outlaw's was met by the present life of the other. */
  #hasMetNewer(store: RaftProcess, outlaw: RaftProcess): boolean {
    return this.#met.has(`${store.storeId}.${store.life}/${outlaw.storeId}.${outlaw.life - 1}`);
  }

  #afterEach(): void {
    const outlaw = this.#stores.find((store) => store.isOutlaw);
    if (outlaw !== undefined && this.#stores.some((store) => !store.isUp && store !== outlaw)) banish(outlaw);
    const due = Math.floor(this.#queue.nowMs / 60);
    if (due === this.#swept) return;
    this.#swept = due;
    this.#janitor.sweep(this.#isHealing);
  }

  #finalList(key: string): readonly string[] {
    const [groupId = "", name = ""] = key.split("/");
    const leader = this.#stores.find((store) => store.host?.group(Number(groupId))?.isLeader === true);
    return leader?.machines.get(Number(groupId))?.read(name) ?? [];
  }

  async #step(ms: number): Promise<boolean> {
    await this.#queue.runUntil(this.#queue.nowMs + ms, () => this.#afterEach());
    return this.#violations.length === 0;
  }
}

function meeting(store: RaftProcess, other: RaftProcess): string {
  return `${store.storeId}.${store.life}/${other.storeId}.${other.life}`;
}
