import assert from "node:assert/strict";
import { RheaError, SAME_ROLE } from "@rhea/common";
import { RolelessPolicy } from "./roleless-policy.js";

const RAFT = { path: "/Raft", callers: [SAME_ROLE] };
const OWN = { clusterId: 7, role: "store", name: "a" };

describe("a caller that proves no role", () => {
  const make = (isRequired: boolean, isUpgraded = false) => {
    const state = { isRequired, nowMs: 0 };
    const clock = { monotonicMs: () => state.nowMs, wallMs: () => 0 };
    return { state, door: new RolelessPolicy(clock, { requiresRoles: () => state.isRequired, isUpgraded }) };
  };

  it("is refused by a new cluster, and served by a server that has none either", () => {
    assert.ok(make(true).door.authorize(RAFT, OWN) instanceof RheaError);
    assert.equal(make(true).door.authorize(RAFT, undefined), undefined);
  });

  it("is served during an upgrade and for ten minutes after it, however often it comes", () => {
    const { state, door } = make(false, true);
    assert.equal(door.authorize(RAFT, OWN), undefined);
    Object.assign(state, { isRequired: true, nowMs: 599_000 });
    assert.equal(door.authorize(RAFT, OWN), undefined);
    state.nowMs = 600_000;
    assert.ok(door.authorize(RAFT, OWN) instanceof RheaError);
  });

  it("is an administrator in plain text, and gains no time to pose as a store by coming before a new process knows its cluster", () => {
    const { state, door } = make(false);
    const stranger = { ...OWN, role: "admin" };
    assert.equal(door.authorize({ path: "/Put", callers: ["admin"] }, OWN, stranger), stranger);
    assert.equal(door.authorize(RAFT, OWN, stranger), undefined);
    state.isRequired = true;
    assert.ok(door.authorize(RAFT, OWN, stranger) instanceof RheaError);
  });
});
