import assert from "node:assert/strict";
import * as fc from "fast-check";
import { led, texts, type Group, type GroupOptions } from "./testing/group.js";
import type { Message } from "./types.js";

const OTHERS = [2, 3, 4];

const lazy = (group: Group, text = "lazy"): number => group.raw(1).proposeMany([Buffer.from(text)], false);
const urgent = (group: Group): number => group.raw(1).proposeMany([Buffer.from("urgent")]);
const change = (group: Group): number =>
  group.raw(1).proposeConfChange({
    transition: "auto",
    changes: [{ type: "addLearnerNode", nodeId: 5 }],
    context: new Uint8Array(),
  });

const appliedAt = (group: Group, id: number): number => group.get(id).applied.at(-1)?.index ?? 0;

/** The messages that pass from now on. */
function listen(group: Group): Message[] {
  const sent: Message[] = [];
  group.passes = (m) => sent.push(m) > 0;
  return sent;
}

/** Lets all happen but what is sent to `id`, and returns that. */
function settleWithout(group: Group, id: number): Message[] {
  const held: Message[] = [];
  group.passes = (m) => m.to !== id || held.push(m) < 0;
  group.settle();
  group.heal();
  return held;
}

const MODES: Record<string, GroupOptions> = {
  "reads by quorum": {},
  "reads that count the reader": { countReaderInQuorum: true },
  "reads by lease": { checkQuorum: true, readOnlyOption: "leaseBased" },
  "asynchronous writes": { asyncStorageWrites: true },
};

for (const [mode, options] of Object.entries(MODES)) {
  describe(`lazy commit, ${mode}`, () => {
    function start(more: GroupOptions = {}): Group {
      const group = led({ learners: [4], ...options, ...more });
      // With leases nobody votes just after its start.
      for (let i = 0; i < 100 && !group.leaders().includes(1); i++) {
        group.run(1);
        const [leader = 1] = group.leaders();
        if (leader !== 1) group.raw(leader).transferLeader(1);
        group.settle();
      }
      group.beat(1);
      return group;
    }

    it("costs one append and one answer for each follower", () => {
      const group = start();
      const sent = listen(group);
      const index = lazy(group);
      group.settle();
      const kinds = sent.map(({ type, entries }) => `${type} ${entries.length}`);
      assert.deepEqual(kinds, ["app 1", "app 1", "app 1", "appResp 0", "appResp 0", "appResp 0"]);
      assert.equal(appliedAt(group, 1), index);
    });

    for (const [what, next] of [
      ["append", (group: Group) => void lazy(group, "next")],
      ["heartbeat", (group: Group) => group.tick(1, 1)],
    ] as const) {
      it(`is told with the next ${what}`, () => {
        const group = start();
        lazy(group);
        group.settle();
        next(group);
        group.settle();
        for (const id of OTHERS) assert.deepEqual(texts(group.get(id).applied), ["lazy"]);
      });
    }

    for (const [what, propose] of Object.entries({ "an urgent entry": urgent, "a membership change": change })) {
      it(`does not hold back ${what}, before or after lazy ones`, () => {
        for (const steps of [
          [lazy, propose],
          [propose, lazy],
          [lazy, propose, lazy],
        ]) {
          const group = start();
          const index = steps.map((step) => step(group))[steps.indexOf(propose)] ?? Infinity;
          group.settle();
          for (const id of OTHERS) assert.ok(appliedAt(group, id) >= index, `peer ${id}`);
        }
      });
    }

    it("is announced without a response, except from a follower that lost the entry", () => {
      const group = start();
      const index = lazy(group);
      settleWithout(group, 3);
      const sent = listen(group);
      group.raw(1).announceCommit(index);
      group.settle();
      assert.deepEqual(new Set(sent.map(({ from }) => from)), new Set([1, 3]));
      for (const id of OTHERS) assert.equal(appliedAt(group, id), index);
    });

    it("lets followers and learners read without a heartbeat, one after the other", () => {
      const group = start();
      for (const readers of [OTHERS, OTHERS.toReversed()]) {
        const index = lazy(group);
        group.settle();
        for (const id of readers) {
          group.raw(id).readIndex(Buffer.from("r"));
          group.settle();
          assert.deepEqual([group.get(id).reads.at(-1)?.index, appliedAt(group, id)], [index, index]);
        }
      }
    });

    for (const [what, maxInflightMsgs] of Object.entries({ lags: 10, "is paused": 1 })) {
      it(`lets a follower that ${what} read without a heartbeat`, () => {
        const group = start({ maxInflightMsgs });
        const index = lazy(group);
        const held = settleWithout(group, 3);
        group.raw(3).readIndex(Buffer.from("r"));
        group.inFlight.push(...held, ...settleWithout(group, 3));
        group.settle();
        assert.deepEqual([group.get(3).reads[0]?.index, appliedAt(group, 3)], [index, index]);
      });
    }

    it("leaves no read and no urgent entry waiting for a heartbeat, however slow each link is @slow", async () => {
      const anyStep = fc.tuple(
        fc.constantFrom("lazy", "lazy", "urgent", "read", "pass", "pass", "pass", "pass", "pass"),
        fc.constantFrom(...OTHERS),
      );
      const property = fc.property(
        fc.array(anyStep, { size: "medium" }),
        fc.constantFrom(1, 2, 10),
        (steps, maxInflightMsgs) => {
          const group = start({ maxInflightMsgs, maxSizePerMsg: 1 });
          let due = 0;
          for (const [i, [step, id]] of steps.entries()) {
            if (step === "lazy") lazy(group);
            else if (step === "urgent") due = urgent(group);
            else if (step === "read") group.raw(id).readIndex(Buffer.from(`${i}`));
            else {
              const at = group.inFlight.findIndex(({ from, to }) => from === id || to === id);
              if (at >= 0) for (const m of group.inFlight.splice(at, 1)) group.deliver(m);
            }
            for (const peer of [1, id]) group.work(peer);
          }
          group.settle();
          for (const id of OTHERS)
            assert.ok(
              appliedAt(group, id) >= Math.max(due, ...group.get(id).reads.map(({ index }) => index)),
              `peer ${id}`,
            );
        },
      );
      await fc.assert(property);
    });
  });
}

describe("the spent index", () => {
  it("is what a follower has applied, and on a leader what all have, learners too", () => {
    const group = led({ learners: [4] });
    const index = urgent(group);
    const held = settleWithout(group, 4);
    const spent = () => [1, 2].map((id) => group.raw(id).spentIndex());
    assert.deepEqual(spent(), [index - 1, index]);
    group.inFlight.push(...held);
    lazy(group);
    group.settle();
    assert.deepEqual(spent(), [index + 1, index]);
  });
});
