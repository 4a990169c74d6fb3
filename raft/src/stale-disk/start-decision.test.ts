import { deepEqual } from "node:assert/strict";
import { NO_REQUIREMENTS } from "../identity/incarnation-registry.js";
import { decideStart, type StartInputs, type KnownMembers, type StoreResponse } from "./start-decision.js";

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
  ["one has answered", { responses: responses("2 confirmed") }, [3]],
  ["all others have answered", { responses: responses("2 confirmed", "3 confirmed") }],
  [
    "only the witness of one start has answered, not that of the next",
    {
      isAccepted: true,
      requirements: { isCopy: false, witnesses: [2], later: [[3]] },
      responses: responses("2 confirmed"),
    },
    [3],
  ],
  ["one is too old to know", { responses: responses("2 confirmed", "3 unsupported") }, [3]],
  ["PD alone", { isAccepted: true }, [2, 3]],
  ["PD and one that answers", { isAccepted: true, responses: responses("3 confirmed") }],
  ["PD and one that is too old to know", { isAccepted: true, responses: responses("3 unsupported") }],
  ["a copy, PD and one that answers", { ...COPY, responses: responses("3 confirmed") }, [2]],
  ["a copy, PD and all others", { ...COPY, responses: responses("2 confirmed", "3 confirmed") }],
  [
    "a copy whose silent voter has left",
    { ...COPY, reported: members(7, 1, 3, 4), responses: responses("3 confirmed", "4 confirmed") },
  ],
  ["a copy of a lone voter", { ...COPY, own: members(1, 1) }],
  ["PD and one that were both away at the end", { ...witnessedBy(2), responses: responses("3 confirmed") }, [2]],
  ["PD and one that was there at the end", { ...witnessedBy(2, 3), responses: responses("3 confirmed") }],
  [
    "the only one that was there has lost its disk",
    { ...witnessedBy(2), lost: new Set([2]), responses: responses("3 confirmed") },
  ],
  ["no voter was there at the end", { ...witnessedBy(9), responses: responses("3 confirmed") }],
  ["a lone voter without PD", { own: members(1, 1) }, []],
  ["a lone voter with PD", { own: members(1, 1), isAccepted: true }],
  [
    "a learner asks all voters",
    { own: { ...members(4, 2, 3), hasSelf: true }, responses: responses("2 confirmed") },
    [3],
  ],
  ["a peer that knows no members", { own: members(0) }, []],
  ["a peer that knows no members, with PD", { own: members(0), isAccepted: true }],
  ["a voter whose store nobody knows", { own: members(3, 1, 2, 0), responses: responses("2 confirmed") }, [0]],
  [
    "a later member is asked too",
    { reported: members(6, 1, 2, 4), responses: responses("2 confirmed", "3 confirmed") },
    [4],
  ],
  [
    "both halves of a joint configuration",
    { own: members(5, 1, 2, 3, 4), responses: responses("2 confirmed", "3 confirmed") },
    [4],
  ],
  [
    "all of both memberships",
    { reported: members(6, 1, 2, 4), responses: responses("2 confirmed", "3 confirmed", "4 confirmed") },
  ],
  ["what is told is older", { reported: members(4, 1, 9), responses: responses("2 confirmed", "3 confirmed") }],
  [
    "removed since",
    { reported: members(6, 2, 3, 4), responses: responses("2 confirmed", "3 confirmed", "4 confirmed") },
    [],
  ],
  [
    "only a tombstone knows of later members",
    { reported: members(6), responses: responses("2 confirmed", "3 confirmed") },
    [],
  ],
  ["members: nobody has answered", { authority: "members" }, [2, 3]],
  [
    "members: all have, one is too old to know",
    { authority: "members", responses: responses("2 confirmed", "3 unsupported") },
  ],
  ["members: a majority at once", { authority: "members", responses: responses("2 confirmed") }, [3]],
  [
    "members: a majority after a time",
    { authority: "members", hasTimedOut: true, responses: responses("2 confirmed") },
  ],
  ["members: no majority after a time", { authority: "members", hasTimedOut: true }, [2, 3]],
  ["members: half of four is no majority", { ...four(), responses: responses("2 confirmed") }, [3, 4]],
  ["members: a lone voter", { authority: "members", own: members(1, 1) }],
];

function four(): Partial<StartInputs> {
  return { authority: "members", hasTimedOut: true, own: members(7, 1, 2, 3, 4) };
}

function responses(...given: string[]): ReadonlyMap<number, StoreResponse> {
  return new Map(
    given.map((text) => [Number(text.split(" ")[0]), text.endsWith("confirmed") ? "confirmed" : "unsupported"]),
  );
}

describe("the start of a restarted peer", () => {
  it("knows a copy for older in which it is the only voter of a group that has grown", () => {
    const group = {
      own: members(1, 1),
      reported: members(5, 1, 2, 3),
      responses: responses("2 confirmed", "3 confirmed"),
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
        responses: new Map(),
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
