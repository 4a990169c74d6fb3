import { deepEqual, equal, ok } from "node:assert/strict";
import type { RheaError } from "@rhea/common";
import { createRandom, type SimRandom } from "@rhea/testkit";
import type { PeerInfo } from "../api.js";
import { follow, TestCluster, type TestStore } from "../testing/test-store.js";

const STORES = 6;
const COUNT = 12;
const FIRST = Number(process.env["SEED"] ?? 1);
const SEEDS = Array.from({ length: process.env["SEED"] === undefined ? COUNT : 1 }, (_, i) => FIRST + i);
/** Outcomes that a change may have in a group whose processes die and are cut off. */
const EXPECTED = new Set([
  "CONF_CHANGE_BUSY",
  "LEADER_NOT_AVAILABLE",
  "NOT_FOUND",
  "NOT_LEADER",
  "OPERATION_REFUSED",
  "PROPOSAL_DROPPED",
  "SHUTTING_DOWN",
  "STALE_COMMAND",
  "TRANSFER_FAILED",
]);

/** One life of a group: changes of all kinds, writes, killed processes and cuts; then peace. */
class Story {
  readonly cluster: TestCluster;
  readonly written = new Set<string>();
  readonly outcomes = new Map<string, number>();
  readonly surprises: string[] = [];
  readonly #random: SimRandom;
  #texts = 0;

  constructor(seed: number) {
    this.cluster = new TestCluster(seed);
    this.#random = createRandom(seed * 7_919);
  }

  async run(steps: number): Promise<void> {
    const { cluster } = this;
    await cluster.start(3);
    await cluster.write("begin");
    while (cluster.stores.length < STORES) await cluster.addStore();
    for (let i = 0; i < steps; i++) {
      this.#collect();
      await this.#step();
      await cluster.time.advance(this.#random.int(400));
    }
    cluster.net.heal();
    this.#collect();
    for (const store of cluster.stores) if (!store.isOpen) await store.open();
  }

  /** Notes what leaders applied with its context: it is promised. */
  #collect(): void {
    for (const { machines } of this.cluster.stores) {
      for (const context of machines.get(7)?.contexts ?? []) this.written.add(String(context));
    }
  }

  async #step(): Promise<void> {
    const { cluster } = this;
    const leader = cluster.leader();
    switch (this.#random.int(12)) {
      case 0: {
        const open = cluster.stores.filter(({ isOpen }) => isOpen);
        if (open.length > STORES - 2) this.#random.pick(open).kill();
        return;
      }
      case 1:
      case 2: {
        const closed = cluster.stores.filter(({ isOpen }) => !isOpen);
        if (closed.length > 0) await this.#random.pick(closed).open();
        return;
      }
      case 3:
        cluster.net.isolate(this.#random.pick(cluster.names), cluster.names);
        return;
      case 4:
      case 5:
        cluster.net.heal();
        return;
      default:
        if (leader !== undefined) this.#ask(leader);
    }
  }

  #ask(leader: TestStore): void {
    const node = leader.node();
    const text = `text ${++this.#texts}`;
    follow(node.readIndex());
    try {
      leader.propose(text);
    } catch {
      // Not taken in: nothing is promised.
    }
    const peer = (role: PeerInfo["role"]): PeerInfo => {
      const storeId = 1 + this.#random.int(STORES);
      return { peerId: 10 + storeId, storeId, role };
    };
    const some = (role: PeerInfo["role"]): PeerInfo[] => {
      const chosen = new Map<number, PeerInfo>();
      for (let i = 1 + this.#random.int(4); i > 0; i--) {
        const one = peer(role);
        chosen.set(one.peerId, one);
      }
      return [...chosen.values()];
    };
    const requests: (() => Promise<void>)[] = [
      () => node.addPeer(peer("voter"), { catchUpTimeoutMs: 1_000 }),
      () => node.addPeer(peer("learner")),
      () => node.removePeer(peer("voter").peerId),
      () => node.changePeers(some("voter"), { catchUpTimeoutMs: 1_000 }),
      () => node.changePeers([...some("voter"), ...some("learner")], { catchUpTimeoutMs: 1_000 }),
      () => node.resetLearners(some("learner")),
      () => node.transferLeadershipTo("any"),
    ];
    this.#random
      .pick(requests)()
      .then(
        () => this.#note("success"),
        (thrown: unknown) => {
          const { code, message } = thrown as RheaError;
          this.#note(code);
          if (!EXPECTED.has(code)) this.surprises.push(`${code}: ${message}`);
        },
      );
  }

  #note(outcome: string): void {
    this.outcomes.set(outcome, (this.outcomes.get(outcome) ?? 0) + 1);
  }
}

describe("raft host: random changes of the configuration among failures", () => {
  const total = new Map<string, number>();

  for (const seed of SEEDS) {
    it(`end in one configuration that all members agree on, with nothing lost (seed ${seed}) @slow`, async () => {
      const story = new Story(seed);
      await story.run(60);
      const { cluster } = story;
      await cluster.time.until(
        "a leader outside of any joint configuration",
        () => {
          const { confState } = cluster.leader()?.node().status() ?? {};
          return confState !== undefined && confState.votersOutgoing.length === 0;
        },
        60_000,
      );
      // Requests that were in progress end, and what they brought in and gave up is out again.
      await cluster.time.advance(5_000);
      const leader = await cluster.elected();
      leader.propose("end");
      const { peers } = leader.node().status();
      const stores = peers.map(({ storeId }) => cluster.store(storeId));
      await cluster.time.until("all members have all", () => stores.every((store) => store.hasApplied("end")), 60_000);
      for (const store of stores) {
        deepEqual(store.texts(), leader.texts(), `${store.name} applied something else`);
        deepEqual(store.node().status().confState, leader.node().status().confState, store.name);
        equal(store.node().status().error, undefined);
      }
      equal(new Set(leader.texts()).size, leader.texts().length, "an entry was applied twice");
      ok(story.written.size > 0, `${story.written.size} writes`);
      for (const text of story.written) ok(leader.texts().includes(text), `${text} is lost`);
      cluster.assertNoFatal();
      deepEqual(story.surprises, []);
      for (const [outcome, count] of story.outcomes) total.set(outcome, (total.get(outcome) ?? 0) + count);
    });
  }

  after("met success, refusal and loss of leadership", () => {
    if (SEEDS.length < COUNT) return;
    for (const outcome of ["success", "CONF_CHANGE_BUSY", "OPERATION_REFUSED", "NOT_LEADER"]) {
      ok((total.get(outcome) ?? 0) > 0, `${outcome} never came: ${JSON.stringify([...total])}`);
    }
  });
});
