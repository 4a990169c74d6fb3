import assert from "node:assert/strict";
import type { ConfState } from "@rhea/raft";
import { EMPTY_CONF_STATE } from "@rhea/raft/core";
import { PARTS, type RegionDigest } from "./digest.js";
import { classify, type ReplicaDigest, type Classification } from "./classify.js";

/** A letter stands for the state that a replica holds; `!` for damage, `-` for no answer. */
const answers = (states: string): readonly ReplicaDigest[] =>
  Array.from(states, (state, i) => ({
    peerId: i + 1,
    storeId: i + 101,
    digest: state === "-" ? "down" : digest(state),
  }));
const digest = (state: string): RegionDigest => ({
  index: 9,
  parts: Object.fromEntries(PARTS.map((part) => [part, part === "values" ? state : "same"])) as RegionDigest["parts"],
  rows: 1,
  bytes: 1,
  damage: state === "!" ? "value of key 61: checksum" : undefined,
});
const members = (voters: number[], more: Partial<ConfState> = {}): ConfState => ({
  ...EMPTY_CONF_STATE,
  voters,
  ...more,
});

describe("the judgement of a comparison", () => {
  const ONE = members([1]);
  const TWO = members([1, 2]);
  const THREE = members([1, 2, 3]);
  const FIVE = members([1, 2, 3, 4, 5]);
  const WITH_LEARNER = members([1, 2, 3], { learners: [4] });
  /** 1, 2, 3 before; 1, 4, 5 after. */
  const JOINT = members([1, 4, 5], { votersOutgoing: [1, 2, 3] });
  const rows: readonly [what: string, ConfState, states: string, Classification["verdict"], odd: readonly number[]][] =
    [
      ["three agree", THREE, "aaa", "equal", []],
      ["two of three agree", THREE, "aab", "odd", [3]],
      ["the leader, asked first, is the odd one", THREE, "baa", "odd", [1]],
      ["all three differ", THREE, "abc", "disputed", [2, 3]],
      ["one is silent, two agree", THREE, "aa-", "equal", []],
      ["one is silent, two differ: either may be right", THREE, "ab-", "disputed", [2]],
      ["only one answers", THREE, "a--", "equal", []],
      ["nobody answers", THREE, "---", "equal", []],
      ["one is damaged", THREE, "a!a", "odd", [2]],
      ["one is damaged, one silent: without it there is no quorum", THREE, "a!-", "disputed", [2]],
      ["all are damaged", THREE, "!!!", "disputed", [1, 2, 3]],
      ["two voters differ", TWO, "ab", "disputed", [2]],
      ["one of two is damaged", TWO, "a!", "disputed", [2]],
      ["a single replica", ONE, "a", "equal", []],
      ["a single replica that is damaged", ONE, "!", "disputed", [1]],
      ["two of five are odd, each in its way", FIVE, "abaca", "odd", [2, 4]],
      ["two of five are odd, one silent", FIVE, "aabb-", "disputed", [3, 4]],
      ["a learner is odd", WITH_LEARNER, "aaab", "odd", [4]],
      ["a learner has no say: two and two", WITH_LEARNER, "ab-a", "disputed", [2]],
      ["all voters agree against a learner and a silent one", WITH_LEARNER, "aa-b", "odd", [4]],
      ["joint: right is who has both halves", JOINT, "aabaa", "odd", [3]],
      ["joint: the new half alone does not do", JOINT, "abbaa", "disputed", [2, 3]],
      ["joint: nor does the old half", JOINT, "aaabb", "disputed", [4, 5]],
    ];
  for (const [what, configuration, states, verdict, odd] of rows) {
    it(`${what}: ${states} is ${verdict}`, () => {
      const classification = classify(configuration, answers(states));
      assert.equal(classification.verdict, verdict);
      const accused = classification.replicas.filter(({ state }) => state === "differs" || state === "damaged");
      assert.deepEqual(
        accused.map(({ peerId }) => peerId),
        odd,
      );
    });
  }

  it("says in what a replica differs, and from whom", () => {
    assert.deepEqual(classify(THREE, answers("baa")).replicas[0], {
      peerId: 1,
      storeId: 101,
      state: "differs",
      message: "other values than store 102",
    });
  });
});
