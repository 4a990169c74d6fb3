/**
 * A simulation of consensus alone: hosts with their log, snapshots and transport, a small replicated state, clients and
 * a nemesis, all on virtual time. First chaos; then everything heals, and the simulation must elect, commit, and be
 * equal byte for byte.
 */
import { InvariantError, RheaError, type Logger } from "@rhea/common";
import { appendListModel, checkLinearizable } from "@rhea/linearizability";
import { RaftMethods, type RaftBatchReplyInit, type SnapshotReplyInit } from "@rhea/proto";
import type { ConfState, PeerInfo } from "@rhea/raft";
import { ConsensusChecker } from "../world/consensus-checker.js";
import { FigureEight } from "../world/figure-eight.js";
import { createSimContext, outcomeOf, type Outcome } from "../world/context.js";
import { acknowledgementsIn } from "../world/acknowledgements.js";
import { retireStale } from "./disk-faults.js";
import { randomParams, type Profile, type SimulationParams } from "./profiles.js";
import { checkListOrder } from "./list-order.js";
import { RaftClients } from "./raft-clients.js";
import { convergenceProblem } from "./raft-convergence.js";
import { Repairer } from "./raft-repairer.js";
import { RaftNemesis } from "./raft-nemesis.js";
import { confStateOf, RaftProcess, type RaftProcessOptions } from "./raft-process.js";
import type { RaftContext } from "./raft-context.js";

export interface RaftSimulationOptions {
  /** Default: by the seed. */
  readonly profile?: Profile | undefined;
  /** Gets what the stores log; default: nobody. */
  readonly logger?: Logger;
}

export interface RaftSimulationReport extends Outcome {
  readonly profile: Profile;
  /** How often each fault was done and each rare case seen. */
  readonly marks: Readonly<Record<string, number>>;
}

const HEAL_LIMIT_MS = 20_000;
const SNAPSHOT_BREAK_RATIO = 0.3;
const STEP_MS = 50;
/** A history whose general check needs more is left to the check against the final lists: many appends are open. */
const MAX_CHECK_STEPS = 10_000;

/**
 * Runs one seed. A violation is returned in the report, but replicas that differ after healing make it reject with
 * InvariantError.
 */
export async function runRaftSimulation(
  seed: number,
  options: RaftSimulationOptions = {},
): Promise<RaftSimulationReport> {
  const sim = new RaftSimulation(seed, options);
  await sim.chaos();
  await sim.heal();
  return sim.end();
}

class RaftSimulation {
  readonly #sim: RaftContext;
  readonly #params: SimulationParams;
  readonly #context: RaftProcessOptions;
  readonly #clients: RaftClients;
  readonly #repairer: Repairer;
  readonly #nemesis: RaftNemesis;
  readonly #scenario: FigureEight;
  readonly #ports = new Map<number, number>();
  /** Links on which a connection for a snapshot has begun, and is not answered yet. */
  readonly #pendingSnapshots = new Set<string>();
  /** Which incarnation of a store has accepted which incarnation of another, by `handshakeKey`. */
  readonly #handshakes = new Set<string>();
  #stores: RaftProcess[] = [];
  #lastStoreId = 0;
  #lastPeerId = 100;
  #swept = 0;
  #isHealing = false;

  constructor(seed: number, { profile, logger }: RaftSimulationOptions) {
    const bare = createSimContext(seed, logger);
    const params = (this.#params = randomParams(bare.random, profile));
    const groups = Array.from({ length: params.groups }, (_, i) => i + 1);
    const sim = (this.#sim = { ...bare, groups, stores: () => this.#stores, newPeerId: () => ++this.#lastPeerId });
    Object.assign(sim.net.faults, { unreliable: [RaftMethods.Messages.path], stragglerRatio: params.stragglerRatio });
    this.#context = this.#createContext();
    this.#clients = new RaftClients({ ...sim, ...params.clients });
    this.#repairer = new Repairer({ ...sim, replicas: params.replicas, replace: (lost) => this.#replace(lost) });
    this.#nemesis = new RaftNemesis({
      ...sim,
      repairer: this.#repairer,
      hasHandshake: (store, other) => this.#handshakes.has(handshakeKey(store, other)),
      weights: params.weights,
      faultIntervalMs: params.faultIntervalMs,
      move: (storeId) => this.#ports.set(storeId, (this.#ports.get(storeId) ?? 7410) + 1),
    });
    this.#scenario = new FigureEight(sim, { waitLimitMs: 900, stayMs: [50, 300] });
    sim.net.tap = (from, to, path, message, isResponse) => this.#tap(from, to, path, message, isResponse);
  }

  async chaos(): Promise<void> {
    const { queue, random, groups } = this.#sim;
    for (const { groupId, peers } of this.#context.initialGroups)
      this.#repairer.onMembers(groupId, confStateOf(peers), peers, 0);
    for (let i = 0; i < this.#params.hosts; i++) this.#stores.push(this.#addStore());
    for (const store of this.#stores) store.start();
    await this.#step(400);
    this.#clients.start();
    this.#nemesis.start();
    const chaosEndMs = queue.nowMs + this.#params.chaosMs;
    let nextScenarioMs = queue.nowMs + random.between(100, 600);
    while (this.#hasNoViolation() && queue.nowMs < chaosEndMs) {
      await this.#step(STEP_MS);
      if (!this.#params.scenarios || queue.nowMs < nextScenarioMs || this.#scenario.isRunning) continue;
      nextScenarioMs = queue.nowMs + random.between(50, 400);
      const groupId = random.pick(groups);
      const leader = this.#stores.find((store) => store.leads(groupId));
      if (leader !== undefined) this.#scenario.begin(groupId, leader.node);
    }
  }

  /** Ends all faults and waits for the simulation to converge. */
  async heal(): Promise<void> {
    const { queue, onViolation } = this.#sim;
    this.#scenario.end();
    this.#nemesis.stop();
    this.#clients.stop();
    this.#isHealing = true;
    const endMs = queue.nowMs + HEAL_LIMIT_MS;
    while (this.#hasNoViolation()) {
      await this.#step(STEP_MS);
      const missing = this.#hasNoViolation() ? this.#convergenceProblem() : undefined;
      if (missing === undefined) return;
      if (queue.nowMs > endMs)
        onViolation(new InvariantError(`did not converge within ${HEAL_LIMIT_MS} ms of healing: ${missing}`));
    }
  }

  /** Checks the history and stops the stores. */
  end(): RaftSimulationReport {
    const { net, counts } = this.#sim;
    if (net.stragglers > 0) counts["straggler"] = net.stragglers;
    if (this.#hasNoViolation()) this.#checkHistory();
    for (const store of this.#stores) store.kill();
    const outcome = outcomeOf(this.#sim, this.#clients, this.#context.checker.checked);
    return { ...outcome, profile: this.#params.profile, marks: counts };
  }

  #hasNoViolation(): boolean {
    return this.#sim.violations.length === 0;
  }

  #convergenceProblem(): string | undefined {
    if (this.#clients.waiting > 0) return `${this.#clients.waiting} clients wait`;
    if (!this.#repairer.isRepaired) return `something lost is not replaced: ${this.#repairer.describe()}`;
    return convergenceProblem(this.#stores, this.#sim.groups, this.#repairer);
  }

  #checkHistory(): void {
    const { count, onViolation } = this.#sim;
    const { history } = this.#clients;
    const disorder = checkListOrder(history.operations(), (key) => this.#finalList(key));
    if (disorder !== undefined) onViolation(new InvariantError(`not linearizable: ${disorder}`));
    const verdict = checkLinearizable(history, appendListModel(), { maxStepsPerKey: MAX_CHECK_STEPS });
    if (verdict.ok) return;
    if (verdict.kind === "undecided") count("historyTooOpen");
    else onViolation(new InvariantError(`not linearizable (${verdict.kind}): key ${verdict.key}\n${verdict.witness}`));
  }

  #placeGroups(): RaftProcessOptions["initialGroups"] {
    const { random, groups, newPeerId } = this.#sim;
    return groups.map((groupId) => {
      const storeIds = Array.from({ length: this.#params.hosts }, (_, i) => i + 1);
      const peers = Array.from({ length: this.#params.replicas }, (): PeerInfo => {
        const [storeId = 0] = storeIds.splice(random.int(storeIds.length), 1);
        return { peerId: newPeerId(), storeId, role: "voter" };
      });
      return { groupId, peers };
    });
  }

  /** Power loss within 3 ms, and rather sooner than later. */
  #crashSoon(store: RaftProcess, name: string): void {
    const { queue, random, count } = this.#sim;
    if (!this.#nemesis.isActive) return;
    const { incarnation } = store;
    queue.plan(random.fraction() ** 2 * 3, () => {
      if (store.incarnation !== incarnation || !store.isUp || store.hasStaleDisk) return;
      count(name);
      this.#nemesis.takeDown(store, "crashNow");
    });
  }

  /** What the stores are given, and what happens when they report. */
  #createContext(): RaftProcessOptions {
    return {
      ...this.#sim,
      checker: new ConsensusChecker(),
      initialGroups: this.#placeGroups(),
      params: this.#params.process,
      addressOf: (storeId) => `s${storeId}:${this.#ports.get(storeId) ?? 7410}`,
      register: (storeId, incarnation) => this.#repairer.register(storeId, incarnation),
      onLeader: (store, groupId, term) => this.#onLeader(store, groupId, term),
      onMembers: (store, groupId, conf, peers, index) => this.#onMembers(store, groupId, conf, peers, index),
      onCommitted: (store, groupId, firstTerm) => this.#scenario.onCommitted(store.node, groupId, firstTerm),
      onInstall: (store) => {
        if (this.#sim.random.chance(this.#params.crashAtInstallRatio)) this.#crashSoon(store, "crashAtInstall");
      },
      onApplied: (context) => this.#clients.onApplied(context),
      onDropped: (context, error) => this.#clients.onDropped(context, error),
    };
  }

  #onLeader(store: RaftProcess, groupId: number, term: number): void {
    const { random, count } = this.#sim;
    count("elected");
    this.#scenario.onLeader(store.node, groupId, term);
    if (this.#nemesis.isActive && random.chance(this.#params.isolateNewLeaderRatio)) {
      count("newLeaderCut");
      this.#nemesis.isolate(store, 50, 500);
    }
    // Whoever leads by then has said much, and may have little of it on disk.
    if (random.chance(this.#params.crashNewLeaderRatio)) this.#crashSoon(store, "newLeaderCrashed");
  }

  #onMembers(store: RaftProcess, groupId: number, conf: ConfState, peers: readonly PeerInfo[], index: number): void {
    const { queue, random, count } = this.#sim;
    this.#repairer.onMembers(groupId, conf, peers, index);
    if (conf.votersOutgoing.length === 0) return;
    count("jointEntered");
    if (!store.leads(groupId) || !this.#nemesis.isActive || !random.chance(0.5)) return;
    count("leaderStruckInJoint");
    if (random.chance(0.5)) {
      // Partition the leader with the incoming peers, before the outgoing voters learn that the change is committed.
      const isNew = ({ peerId }: PeerInfo): boolean => !conf.votersOutgoing.includes(peerId);
      this.#nemesis.partition([store.node, ...peers.filter(isNew).map(({ storeId }) => `s${storeId}`)], 150, 500);
      return;
    }
    queue.plan(random.fraction() ** 2 * 20, () => {
      if (random.chance(0.3)) this.#nemesis.isolate(store, 100, 500);
      else if (store.isUp && !store.hasStaleDisk) this.#nemesis.takeDown(store, random.chance(0.5) ? "kill" : "crash");
    });
  }

  #addStore(): RaftProcess {
    return new RaftProcess(this.#context, ++this.#lastStoreId);
  }

  #replace(lost: RaftProcess): void {
    const fresh = this.#addStore();
    this.#stores = this.#stores.map((store) => (store === lost ? fresh : store));
    fresh.start();
  }

  /** Counts resumed snapshots and, in the `snapshots` profile, breaks some connections mid-transfer. */
  #onSnapshotReply(from: string, to: string, { writtenBytes = 0 }: SnapshotReplyInit): void {
    const { queue, random, net, count } = this.#sim;
    const isFirstResponse = this.#pendingSnapshots.delete(`${to}>${from}`);
    if (writtenBytes === 0) return;
    if (isFirstResponse) count("snapshotResumed");
    if (this.#params.profile === "snapshots" && !this.#isHealing && random.chance(SNAPSHOT_BREAK_RATIO))
      queue.plan(0, () => net.reset(from, to));
  }

  /** Checks what goes over the wire: votes and acknowledgements must be durable, and stale incarnations refused. */
  #tap(from: string, to: string, path: string, message: unknown, isResponse: boolean): void {
    if (path === RaftMethods.Snapshot.path) {
      if (isResponse) this.#onSnapshotReply(from, to, message as SnapshotReplyInit);
      else if ("header" in (message as object)) this.#pendingSnapshots.add(`${from}>${to}`);
    }
    if (path !== RaftMethods.Messages.path) return;
    const { onViolation } = this.#sim;
    const sender = this.#stores.find(({ node }) => node === from);
    if (sender === undefined || sender.hasStaleDisk) return;
    if (isResponse) {
      const requester = this.#stores.find(({ node }) => node === to);
      const { handshake } = message as RaftBatchReplyInit;
      if (handshake === undefined || handshake === null || requester === undefined) return;
      if (requester.hasStaleDisk && this.#knowsNewerIncarnation(sender, requester))
        onViolation(new InvariantError(`stale identity: ${from} accepts ${to}, which runs from an older image`));
      this.#handshakes.add(handshakeKey(sender, requester));
      return;
    }
    try {
      for (const { isVote, groupId, fromPeer, toPeer, term, index } of acknowledgementsIn(message)) {
        if (isVote) sender.durability.checkVote(groupId, fromPeer, term, toPeer);
        else sender.durability.checkAck(groupId, fromPeer, term, index);
      }
    } catch (error) {
      onViolation(RheaError.from(error));
    }
  }

  /** Whether the other store has seen a newer incarnation than the one on the stale disk. */
  #knowsNewerIncarnation(store: RaftProcess, staleStore: RaftProcess): boolean {
    return this.#handshakes.has(
      `${store.storeId}.${store.incarnation}/${staleStore.storeId}.${staleStore.incarnation - 1}`,
    );
  }

  #afterEach(): void {
    // Stores here remember each other's incarnations only in memory. Once one of them is down, it could accept the
    // stale store after its restart, so the stale store is stopped.
    const staleStore = this.#stores.find((store) => store.hasStaleDisk);
    if (staleStore !== undefined && this.#stores.some((store) => !store.isUp && store !== staleStore))
      retireStale(staleStore);
    const due = Math.floor(this.#sim.queue.nowMs / 60);
    if (due === this.#swept) return;
    this.#swept = due;
    this.#repairer.sweep(this.#isHealing);
  }

  #finalList(key: string): readonly string[] {
    const [groupId = "", name = ""] = key.split("/");
    const leader = this.#stores.find((store) => store.leads(Number(groupId)));
    return leader?.machines.get(Number(groupId))?.read(name) ?? [];
  }

  #step(ms: number): Promise<void> {
    const { queue } = this.#sim;
    return queue.runUntil(queue.nowMs + ms, () => this.#afterEach());
  }
}

function handshakeKey(store: RaftProcess, other: RaftProcess): string {
  return `${store.storeId}.${store.incarnation}/${other.storeId}.${other.incarnation}`;
}
