import assert from "node:assert/strict";
import { makeMessage } from "./message.js";
import { led, type Group } from "./testing/group.js";

/** Peer 2 has the longest log, 3 knows that its own promotion is committed, and their leader is gone. */
function afterPromotion(commitWithPreVote: boolean): Group {
  const group = led({ voters: [1, 2], learners: [3], preVote: true, maxSizePerMsg: 1, commitWithPreVote });
  const { commit } = group.raw(1).basicStatus();
  group.passes = (m) => (m.to === 2 ? m.commit <= commit : m.entries.every(({ index }) => index <= commit + 1));
  group.raw(1).proposeConfChange({ type: "addNode", nodeId: 3, context: new Uint8Array() });
  group.write(1, "a");
  group.tick(1, 1);
  group.passes = (m) => m.to === 3 && m.type === "heartbeat";
  group.settle();
  assert.deepEqual(
    [2, 3].map((id) => group.raw(id).basicStatus().commit),
    [commit, commit + 1],
  );
  group.isolate(1);
  return group;
}

describe("a voter that missed the commit of another's promotion", () => {
  for (const isTold of [true, false]) {
    it(isTold ? "hears of it by a pre-vote, and is elected" : "is never elected unless pre-votes tell it", () => {
      const group = afterPromotion(isTold);
      group.run(100, [2, 3]);
      assert.equal(group.leaders().includes(2), isTold);
    });
  }

  it("believes no commit index of an entry that it lacks, nor one from a later term", () => {
    const group = afterPromotion(true);
    group.tick(2, 30);
    const { term, commit } = group.raw(2).basicStatus();
    const honest = { type: "preVote", from: 3, to: 2, term: term + 1, commit: commit + 1, rejectHint: term } as const;
    const commits = [{ rejectHint: term + 1 }, { commit: commit + 9 }, { term: term + 2 }, {}].map((change) => {
      group.raw(2).step(makeMessage({ ...honest, ...change }));
      return group.raw(2).basicStatus().commit - commit;
    });
    assert.deepEqual(commits, [0, 0, 0, 1]);
  });
});
