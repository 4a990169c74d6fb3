import assert from "node:assert/strict";
import * as fc from "fast-check";
import { RheaError } from "@rhea/common";
import { EMPTY_CONF_STATE, voterIds } from "./tracker.js";
import type { RawNode } from "./raw-node.js";
import { Group, type GroupOptions, type Member } from "./testing/group.js";
import type { ConfChangeSingle, Entry, Message, PeerId } from "./types.js";

/** One thing that happens to a group. */
type Step =
  | { readonly kind: "tick" | "propose" | "campaign" | "restart" | "forget" | "cut" | "read"; readonly id: PeerId }
  | { readonly kind: "work" | "handOut" | "store" | "apply"; readonly id: PeerId }
  | { readonly kind: "deliver" | "lose" | "duplicate"; readonly which: number }
  | { readonly kind: "settle" }
  | { readonly kind: "transfer"; readonly id: PeerId; readonly to: PeerId }
  | { readonly kind: "change"; readonly id: PeerId; readonly change: ConfChangeSingle };

const id = fc.integer({ min: 1, max: 4 });
const which = fc.nat({ max: 1000 });
const change = fc.record({ type: fc.constantFrom("addNode", "removeNode", "addLearnerNode"), nodeId: id });
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 20, arbitrary: fc.record({ kind: fc.constant("work"), id }) },
  { weight: 30, arbitrary: fc.record({ kind: fc.constant("deliver"), which }) },
  { weight: 10, arbitrary: fc.record({ kind: fc.constant("tick"), id }) },
  { weight: 24, arbitrary: fc.record({ kind: fc.constantFrom("handOut", "store", "apply"), id }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom("cut", "read"), id }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("settle") }) },
  { weight: 6, arbitrary: fc.record({ kind: fc.constant("propose"), id }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constantFrom("campaign", "restart", "forget"), id }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constantFrom("lose", "duplicate"), which }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("transfer"), id, to: id }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("change"), id, change }) },
);

/** Watches a group and remembers what must never be contradicted. */
class Watch {
  readonly #leaders = new Map<number, RawNode>();
  readonly #committed = new Map<number, string>();
  readonly #terms = new Map<PeerId, { term: number; vote: PeerId }>();
  /** The highest index that any peer has reported as committed so far. */
  highestCommitted = 0;

  check(group: Group): void {
    for (const member of group.members.values()) {
      const { id: peer, raw, applied, reads, storage } = member;
      const { term, state, commit } = raw.basicStatus();
      if (state === "leader" && this.#leaders.get(term) !== raw) {
        // Not the same peer after a restart either: it would write other entries under the same indexes and the same
        // term.
        assert.ok(!this.#leaders.has(term), `term ${term} is led a second time, by peer ${peer}`);
        this.#leaders.set(term, raw);
        this.#checkCompleteness(member, term);
      }
      this.highestCommitted = Math.max(this.highestCommitted, commit);
      // A read's context is what was committed anywhere when it was asked for.
      for (const { context, index } of reads.splice(0))
        assert.ok(index >= Number(context), `a read at ${index} does not see what was committed at ${context}`);
      for (const entry of applied) {
        const text = describeEntry(entry);
        assert.equal(this.#committed.get(entry.index) ?? text, text, `two entries committed at index ${entry.index}`);
        this.#committed.set(entry.index, text);
      }
      const stored = storage.initialState().hardState;
      const before = this.#terms.get(peer);
      if (before !== undefined) {
        assert.ok(stored.term >= before.term, `the stored term of peer ${peer} went back`);
        if (stored.term === before.term && before.vote !== 0)
          assert.equal(stored.vote, before.vote, `peer ${peer} voted twice`);
      }
      this.#terms.set(peer, { term: stored.term, vote: stored.vote });
    }
    this.#checkLogs(group);
  }

  /** A leader has every entry that was applied anywhere before its term, or a snapshot of it. */
  #checkCompleteness({ raw, storage }: Member, term: number): void {
    const { firstIndex, lastIndex } = raw.status();
    for (const [index, text] of this.#committed) {
      if (index < firstIndex || Number(text.split("/")[0]) >= term) continue;
      const what = `the leader of term ${term} lacks entry ${index}`;
      assert.ok(index <= lastIndex, what);
      const [entry] = storage.entries(index, index + 1, 1);
      assert.equal(entry && describeEntry(entry), text, what);
    }
  }

  /** Where two logs have an entry of one index and term, they agree on it and on everything before. */
  #checkLogs(group: Group): void {
    const logs = [...group.members.values()].map(({ storage }) => storage.entries(2, storage.lastIndex() + 1, 1e9));
    for (const [i, left] of logs.entries()) {
      for (const right of logs.slice(i + 1)) {
        let same = Math.min(left.length, right.length) - 1;
        while (same >= 0 && left[same]?.term !== right[same]?.term) same--;
        for (let k = 0; k <= same; k++) {
          assert.equal(describeEntry(left[k]!), describeEntry(right[k]!), "logs that agree later differ before");
        }
      }
    }
  }
}

function describeEntry({ term, index, type, data }: Entry): string {
  return `${term}/${index} ${type} ${Buffer.from(data).toString("hex")}`;
}

function take(group: Group, at: number): Message | undefined {
  return group.inFlight.length === 0 ? undefined : group.inFlight.splice(at % group.inFlight.length, 1)[0];
}

function run(group: Group, watch: Watch, s: Step, n: number): void {
  switch (s.kind) {
    case "tick":
      group.tick(s.id, 4);
      break;
    case "campaign":
      group.raw(s.id).campaign();
      break;
    case "forget":
      group.raw(s.id).forgetLeader();
      break;
    case "propose":
      unlessRefused(() => group.raw(s.id).propose(Buffer.from(`p${n}`)));
      break;
    case "work":
      group.work(s.id);
      break;
    case "handOut":
      if (group.get(s.id).isAsync) group.handOut(s.id);
      break;
    case "store":
      group.store(s.id);
      break;
    case "apply":
      group.apply(s.id);
      break;
    case "cut":
      // Cuts one peer off, or brings the network back.
      if (n % 2 === 0) group.isolate(s.id);
      else group.heal();
      break;
    case "read":
      group.raw(s.id).readIndex(Buffer.from(`${watch.highestCommitted}`));
      break;
    case "settle":
      group.settle();
      break;
    case "restart":
      group.restart(s.id);
      break;
    case "transfer":
      group.raw(s.id).transferLeader(s.to);
      break;
    case "change":
      unlessRefused(() =>
        group.raw(s.id).proposeConfChange({ transition: "auto", changes: [s.change], context: new Uint8Array() }),
      );
      break;
    case "lose":
      take(group, s.which);
      break;
    case "duplicate": {
      const m = group.inFlight[s.which % Math.max(1, group.inFlight.length)];
      if (m !== undefined) group.inFlight.push(m);
      break;
    }
    case "deliver": {
      const m = take(group, s.which);
      if (m !== undefined) group.deliver(m);
      break;
    }
  }
}

/**
 * Says whether somebody needs the vote of a peer that was removed, which the protocol cannot help: a leader of two that
 * removes itself and is deposed before the other hears that this is committed refuses its vote forever if its log is
 * longer. Hosts transfer leadership first.
 */
function isHeldUpByRemoved(group: Group): boolean {
  const confs = new Map([...group.members].map(([peer, { raw }]) => [peer, raw.status().confState]));
  const isRemoved = (peer: PeerId): boolean => !voterIds(confs.get(peer) ?? EMPTY_CONF_STATE).includes(peer);
  return [...confs].some(([peer, conf]) => !isRemoved(peer) && voterIds(conf).some(isRemoved));
}

/** Runs a proposal, which may be refused at any time. */
function unlessRefused(propose: () => number): void {
  try {
    propose();
  } catch (error) {
    const expected = ["PROPOSAL_DROPPED", "CONF_CHANGE_BUSY", "OPERATION_REFUSED"];
    if (!(error instanceof RheaError) || !expected.includes(error.code)) throw error;
  }
}

describe("safety under loss, reordering, duplication and restarts", () => {
  const variants: [string, GroupOptions][] = [
    ["plain", {}],
    ["with reads that count the reader", { countReaderInQuorum: true, asyncStorageWrites: true }],
    ["with pre-vote and quorum checks", { preVote: true, checkQuorum: true }],
    ["with asynchronous writes, of which a restart loses those not done", { asyncStorageWrites: true }],
    [
      "with asynchronous writes, priorities, pre-vote on some peers, and windows of a few bytes",
      {
        asyncStorageWrites: true,
        checkQuorum: true,
        maxSizePerMsg: 20,
        maxInflightBytes: 30,
        maxCommittedSizePerReady: 30,
        each: (peer) => ({ priority: peer * 10, preVote: peer > 1 }),
      },
    ],
    [
      "with windows that narrow each other",
      {
        maxSizePerMsg: 20,
        maxInflightBytes: 30,
        each: () => {
          const load = { bytes: 0 };
          return { loadOf: () => load };
        },
      },
    ],
    [
      "with one entry per message and small windows",
      { maxSizePerMsg: 0, maxInflightMsgs: 2, maxCommittedSizePerReady: 20 },
    ],
  ];
  for (const [name, options] of variants) {
    it(`one leader per term, agreeing logs, no vote or commit taken back: ${name} @slow`, async () => {
      await fc.assert(
        fc.property(fc.array(step, { minLength: 100, maxLength: 400, size: "max" }), (steps) => {
          const group = new Group({ voters: [1, 2, 3], learners: [4], ...options });
          const watch = new Watch();
          steps.forEach((s, n) => {
            run(group, watch, s, n);
            watch.check(group);
          });
          group.heal();
          // With the network back, somebody gets to lead, and then everybody agrees.
          for (let round = 0, led = 0; round < 1000 && led < 5; round++) {
            group.run(1);
            watch.check(group);
            led = group.leaders().length > 0 ? led + 1 : 0;
          }
          assert.ok(
            group.leaders().length > 0 || isHeldUpByRemoved(group),
            "no leader although nothing fails any more",
          );
        }),
        { numRuns: 40 },
      );
    });
  }
});
