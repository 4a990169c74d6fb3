import { deepEqual } from "node:assert/strict";
import { NO_REQUIREMENTS } from "../identity/incarnation-registry.js";
import { decideStart, type StartInputs, type KnownMembers } from "./start-decision.js";

/** A membership: its number, then the stores of its voters; 1 is the store that asks. */
const members = (confVer: number, ...voterStores: number[]): KnownMembers => ({
  confVer,
  voterStores,
  hasSelf: voterStores.includes(1),
});

const COPY = { isAccepted: true, requirements: { isCopy: true, witnesses: [] } };
const witnessedBy = (...witnesses: number[]) => ({ isAccepted: true, requirements: { isCopy: false, witnesses } });

const CASES: readonly [what: string, facts: Partial<StartInputs>, waitsFor?: readonly number[]][] = [
  ["nobody has answered", {}, [2, 3]],
  ["one has answered", { confirmed: new Set([2]) }, [3]],
  ["all others have answered", { confirmed: new Set([2, 3]) }],
  [
    "only the witness of one start has answered, not that of the next",
    {
      isAccepted: true,
      requirements: { isCopy: false, witnesses: [2], later: [[3]] },
      confirmed: new Set([2]),
    },
    [3],
  ],
  ["PD alone", { isAccepted: true }, [2, 3]],
  ["PD and one that answers", { isAccepted: true, confirmed: new Set([3]) }],
  ["a copy, PD and one that answers", { ...COPY, confirmed: new Set([3]) }, [2]],
  ["a copy, PD and all others", { ...COPY, confirmed: new Set([2, 3]) }],
  ["a copy whose silent voter has left", { ...COPY, reported: members(7, 1, 3, 4), confirmed: new Set([3, 4]) }],
  ["a copy of a lone voter", { ...COPY, own: members(1, 1) }],
  ["PD and one that were both away at the end", { ...witnessedBy(2), confirmed: new Set([3]) }, [2]],
  ["PD and one that was there at the end", { ...witnessedBy(2, 3), confirmed: new Set([3]) }],
  ["the only one that was there has lost its disk", { ...witnessedBy(2), lost: new Set([2]), confirmed: new Set([3]) }],
  ["no voter was there at the end", { ...witnessedBy(9), confirmed: new Set([3]) }],
  ["a lone voter without PD", { own: members(1, 1) }, []],
  ["a lone voter with PD", { own: members(1, 1), isAccepted: true }],
  ["a learner asks all voters", { own: { ...members(4, 2, 3), hasSelf: true }, confirmed: new Set([2]) }, [3]],
  ["a peer that knows no members", { own: members(0) }, []],
  ["a peer that knows no members, with PD", { own: members(0), isAccepted: true }],
  ["a voter whose store nobody knows", { own: members(3, 1, 2, 0), confirmed: new Set([2]) }, [0]],
  ["a later member is asked too", { reported: members(6, 1, 2, 4), confirmed: new Set([2, 3]) }, [4]],
  ["both halves of a joint configuration", { own: members(5, 1, 2, 3, 4), confirmed: new Set([2, 3]) }, [4]],
  ["all of both memberships", { reported: members(6, 1, 2, 4), confirmed: new Set([2, 3, 4]) }],
  ["what is told is older", { reported: members(4, 1, 9), confirmed: new Set([2, 3]) }],
  ["removed since", { reported: members(6, 2, 3, 4), confirmed: new Set([2, 3, 4]) }, []],
  ["only a tombstone knows of later members", { reported: members(6), confirmed: new Set([2, 3]) }, []],
  ["members: nobody has answered", { authority: "members" }, [2, 3]],
  ["members: all have", { authority: "members", confirmed: new Set([2, 3]) }],
  ["members: a majority at once", { authority: "members", confirmed: new Set([2]) }, [3]],
  ["members: a majority after a time", { authority: "members", hasTimedOut: true, confirmed: new Set([2]) }],
  ["members: no majority after a time", { authority: "members", hasTimedOut: true }, [2, 3]],
  ["members: half of four is no majority", { ...four(), confirmed: new Set([2]) }, [3, 4]],
  ["members: a lone voter", { authority: "members", own: members(1, 1) }],
];

function four(): Partial<StartInputs> {
  return { authority: "members", hasTimedOut: true, own: members(7, 1, 2, 3, 4) };
}

describe("the start of a restarted peer", () => {
  it("knows a copy for older in which it is the only voter of a group that has grown", () => {
    const group = {
      own: members(1, 1),
      reported: members(5, 1, 2, 3),
      confirmed: new Set([2, 3]),
    };
    const decision = decideStart({
      storeId: 1,
      authority: "pd",
      hasTimedOut: false,
      lost: new Set(),
      ...COPY,
      ...group,
    });
    deepEqual(decision, { kind: "stale" });
  });

  for (const [what, facts, waitsFor] of CASES) {
    it(`${what}: ${waitsFor === undefined ? "takes part" : `waits for ${waitsFor.join(" and ") || "PD"}`}`, () => {
      const decision = decideStart({
        storeId: 1,
        authority: "pd",
        own: members(5, 1, 2, 3),
        reported: undefined,
        confirmed: new Set(),
        isAccepted: false,
        hasTimedOut: false,
        requirements: NO_REQUIREMENTS,
        lost: new Set<number>(),
        ...facts,
      });
      deepEqual(decision, waitsFor === undefined ? { kind: "admitted" } : { kind: "waits", stores: waitsFor });
    });
  }
});
