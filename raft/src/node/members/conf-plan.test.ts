import assert from "node:assert/strict";
import type { PeerInfo } from "../api.js";
import { addPeerGoal, removePeerGoal } from "./conf-goals.js";
import { planStep } from "./conf-plan.js";

describe("a change of one peer", () => {
  const peer = (id: number, role: PeerInfo["role"]): PeerInfo => ({ peerId: id, storeId: id, role });
  const members = [peer(1, "voter"), peer(2, "voter"), peer(3, "voter"), peer(4, "learner")];
  const present = { groupId: 1, self: 1, members };
  const confState = { voters: [1, 2, 3], learners: [4], votersOutgoing: [], learnersNext: [], autoLeave: false };
  const position = { ...present, confState, nextIndex: 9, isCaughtUp: () => true };

  for (const [what, goal] of [
    ["adding a learner", addPeerGoal(present, peer(5, "learner"))],
    ["adding a voter", addPeerGoal(present, peer(5, "voter"))],
    ["promoting a learner", addPeerGoal(present, peer(4, "voter"))],
    ["removing a learner", removePeerGoal(present, 4)],
    ["removing a follower", removePeerGoal(present, 2)],
    ["removing the leader", removePeerGoal(present, 1)],
  ] as const) {
    it(`needs no joint configuration for ${what}`, () => {
      const step = planStep({ ...goal, withoutCatchUp: true }, position);
      assert.equal(step.kind, "propose");
      assert.deepEqual([step.change.transition, step.change.changes.length], ["auto", 1]);
    });
  }
});
