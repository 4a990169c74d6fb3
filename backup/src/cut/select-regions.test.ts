import assert from "node:assert/strict";
import { fromLatin1 } from "@rhea/common";
import { CutLeader, PeerRole, toBytes, type CutLeaderInit } from "@rhea/proto";
import { selectRegions } from "./select-regions.js";

const { VOTER, LEARNER, INCOMING_VOTER, DEMOTING_VOTER } = PeerRole;
const NO_QUORUM = "[,) region 1 has no quorum that confirms its leader";

/** Of term 5, on store 1. `range`: "a-m". */
function leader(
  regionId: number,
  range: string,
  more: CutLeaderInit = {},
  roles: PeerRole[] = [VOTER, VOTER, VOTER],
): CutLeader {
  const [startKey, endKey] = range.split("-").map(fromLatin1);
  const peers = roles.map((role, at) => ({ role, storeId: at + 1, peerId: at + 1 }));
  const region = { regionId, startKey, endKey, peers };
  return CutLeader.decode(toBytes(CutLeader, { region, term: 5, drained: true, unchanged: true, ...more }));
}

/** `terms`: by store; 0 for one without replicas. Returns the regions' ids, then the gaps. */
function select(leaders: CutLeader[], terms = [5, 5, 5], wasHeld = true): (number | string)[] {
  const { regions, gaps } = selectRegions(
    terms.map((term, at) => ({
      storeId: at + 1,
      wasHeld,
      leaders: at === 0 ? leaders : [],
      replicas: term === 0 ? [] : [1, 2, 3].map((regionId) => ({ regionId, peerId: at + 1, term })),
    })),
  );
  return [
    ...regions.map(({ regionId }) => regionId),
    ...gaps.map(({ start, end, reason }) => `[${start},${end}) ${reason}`),
  ];
}

describe("the regions of a cut", () => {
  it("are in key order, with gaps where no leader answered", () => {
    assert.deepEqual(select([leader(1, "m-"), leader(2, "-m")]), [2, 1]);
    assert.deepEqual(select([leader(1, "c-m")]), [1, "[,c) no leader answered", "[m,) no leader answered"]);
  });

  it("were held in time, drained and unchanged", () => {
    assert.deepEqual(select([leader(1, "-")], undefined, false), [
      "[,) region 1 is led by a store that answered too late",
    ]);
    assert.deepEqual(select([leader(1, "-", { drained: false })]), ["[,) region 1 was still applying writes"]);
    assert.deepEqual(select([leader(1, "-", { unchanged: false })]), ["[,) region 1 changed during the cut"]);
  });

  it("have a majority of voters without a higher term", () => {
    assert.deepEqual(select([leader(1, "-")], [5, 4, 6]), [1]);
    assert.deepEqual(select([leader(1, "-")], [5, 0, 6]), [NO_QUORUM]);
    assert.deepEqual(select([leader(1, "-", {}, [VOTER, VOTER, LEARNER])], [5, 0, 5]), [NO_QUORUM]);
  });

  it("have both majorities of a joint configuration", () => {
    const joint = [leader(1, "-", {}, [VOTER, VOTER, INCOMING_VOTER, DEMOTING_VOTER])];
    assert.deepEqual(select(joint, [5, 6, 5, 5]), [1]);
    assert.deepEqual(select(joint, [5, 6, 5, 6]), [NO_QUORUM]);
    assert.deepEqual(select(joint, [5, 6, 6, 5]), [NO_QUORUM]);
  });

  it("include a frozen source only beside a target that has not absorbed it", () => {
    const merge = { targetId: 2, attempt: 9 };
    const source = leader(1, "-m", { merge });
    const reason = "region 1 is merging into region 2";
    assert.deepEqual(select([source, leader(2, "m-", { merge })]), [1, 2]);
    assert.deepEqual(select([source, leader(2, "-")]), [2]);
    assert.deepEqual(select([source, leader(2, "m-", { merge, drained: false })]), [`[,) ${reason}`]);
    assert.deepEqual(select([source, leader(2, "m-", { merge: { ...merge, attempt: 20 } })]), [2, `[,m) ${reason}`]);
  });

  it("never overlap", () => {
    assert.deepEqual(select([leader(1, "-"), leader(2, "c-d"), leader(3, "m-")]), [
      "[,) region 1 overlaps another region",
    ]);
  });
});
