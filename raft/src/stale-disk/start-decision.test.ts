import { deepEqual } from "node:assert/strict";
import { NO_DOUBT } from "../identity/incarnation-registry.js";
import { judgeAdmission, type AdmissionCase, type KnownMembers, type StoreAnswer } from "./start-decision.js";

/** A membership: its number, then the stores of its voters; 1 is the store that asks. */
const members = (confVer: number, ...voterStores: number[]): KnownMembers => ({
  confVer,
  voterStores,
  hasSelf: voterStores.includes(1),
});

const COPY = { isAccepted: true, doubt: { isCopy: true, witnesses: [] } };
const heardBy = (...witnesses: number[]) => ({ isAccepted: true, doubt: { isCopy: false, witnesses } });

const CASES: readonly [what: string, facts: Partial<AdmissionCase>, waitsFor?: readonly number[]][] = [
  ["nobody has answered", {}, [2, 3]],
  ["one has answered", { answers: answers("2 fine") }, [3]],
  ["all others have answered", { answers: answers("2 fine", "3 fine") }],
  [
    "only the witness of one start has answered, not that of the next",
    { isAccepted: true, doubt: { isCopy: false, witnesses: [2], later: [[3]] }, answers: answers("2 fine") },
    [3],
  ],
  ["one is too old to know", { answers: answers("2 fine", "3 unable") }, [3]],
  ["PD alone", { isAccepted: true }, [2, 3]],
  ["PD and one that answers", { isAccepted: true, answers: answers("3 fine") }],
  ["PD and one that is too old to know", { isAccepted: true, answers: answers("3 unable") }],
  ["a copy, PD and one that answers", { ...COPY, answers: answers("3 fine") }, [2]],
  ["a copy, PD and all others", { ...COPY, answers: answers("2 fine", "3 fine") }],
  ["a copy whose silent voter has left", { ...COPY, told: members(7, 1, 3, 4), answers: answers("3 fine", "4 fine") }],
  ["a copy of a lone voter", { ...COPY, own: members(1, 1) }],
  ["PD and one that were both away at the end", { ...heardBy(2), answers: answers("3 fine") }, [2]],
  ["PD and one that was there at the end", { ...heardBy(2, 3), answers: answers("3 fine") }],
  ["the only one that was there has lost its disk", { ...heardBy(2), lost: new Set([2]), answers: answers("3 fine") }],
  ["no voter was there at the end", { ...heardBy(9), answers: answers("3 fine") }],
  ["a lone voter without PD", { own: members(1, 1) }, []],
  ["a lone voter with PD", { own: members(1, 1), isAccepted: true }],
  ["a learner asks all voters", { own: { ...members(4, 2, 3), hasSelf: true }, answers: answers("2 fine") }, [3]],
  ["a peer that knows no members", { own: members(0) }, []],
  ["a peer that knows no members, with PD", { own: members(0), isAccepted: true }],
  ["a voter whose store nobody knows", { own: members(3, 1, 2, 0), answers: answers("2 fine") }, [0]],
  ["a later member is asked too", { told: members(6, 1, 2, 4), answers: answers("2 fine", "3 fine") }, [4]],
  ["both halves of a joint configuration", { own: members(5, 1, 2, 3, 4), answers: answers("2 fine", "3 fine") }, [4]],
  ["all of both memberships", { told: members(6, 1, 2, 4), answers: answers("2 fine", "3 fine", "4 fine") }],
  ["what is told is older", { told: members(4, 1, 9), answers: answers("2 fine", "3 fine") }],
  ["removed since", { told: members(6, 2, 3, 4), answers: answers("2 fine", "3 fine", "4 fine") }, []],
  ["only a tombstone knows of later members", { told: members(6), answers: answers("2 fine", "3 fine") }, []],
  ["members: nobody has answered", { authority: "members" }, [2, 3]],
  ["members: all have, one is too old to know", { authority: "members", answers: answers("2 fine", "3 unable") }],
  ["members: a majority at once", { authority: "members", answers: answers("2 fine") }, [3]],
  ["members: a majority after a time", { authority: "members", isPatienceOver: true, answers: answers("2 fine") }],
  ["members: no majority after a time", { authority: "members", isPatienceOver: true }, [2, 3]],
  ["members: half of four is no majority", { ...four(), answers: answers("2 fine") }, [3, 4]],
  ["members: a lone voter", { authority: "members", own: members(1, 1) }],
];

function four(): Partial<AdmissionCase> {
  return { authority: "members", isPatienceOver: true, own: members(7, 1, 2, 3, 4) };
}

function answers(...given: string[]): ReadonlyMap<number, StoreAnswer> {
  return new Map(given.map((text) => [Number(text.split(" ")[0]), text.endsWith("fine") ? "fine" : "unable"]));
}

describe("admission of a restarted peer", () => {
  it("knows a copy for older in which it is the only voter of a group that has grown", () => {
    const group = { own: members(1, 1), told: members(5, 1, 2, 3), answers: answers("2 fine", "3 fine") };
    const verdict = judgeAdmission({
      storeId: 1,
      authority: "pd",
      isPatienceOver: false,
      lost: new Set(),
      ...COPY,
      ...group,
    });
    deepEqual(verdict, { kind: "older" });
  });

  for (const [what, facts, waitsFor] of CASES) {
    it(`${what}: ${waitsFor === undefined ? "takes part" : `waits for ${waitsFor.join(" and ") || "PD"}`}`, () => {
      const verdict = judgeAdmission({
        storeId: 1,
        authority: "pd",
        own: members(5, 1, 2, 3),
        told: undefined,
        answers: new Map(),
        isAccepted: false,
        isPatienceOver: false,
        doubt: NO_DOUBT,
        lost: new Set<number>(),
        ...facts,
      });
      deepEqual(verdict, waitsFor === undefined ? { kind: "admitted" } : { kind: "waits", stores: waitsFor });
    });
  }
});
