import assert from "node:assert/strict";
import { RheaError, SAME_ROLE } from "@rhea/common";
import { authorizeRoleless } from "./roleless-policy.js";

const RAFT = { path: "/Raft", callers: [SAME_ROLE] };
const OWN = { clusterId: 7, role: "store", name: "a" };

describe("a caller that proves no role", () => {
  it("is refused, unless the server has no role either or requires none", () => {
    assert.ok(authorizeRoleless({ requiresRoles: true }, RAFT, OWN) instanceof RheaError);
    assert.equal(authorizeRoleless({ requiresRoles: true }, RAFT, undefined), undefined);
    assert.equal(authorizeRoleless({}, RAFT, OWN), undefined);
  });

  it("is an administrator in plain text, and cannot pose as a store", () => {
    const [rules, stranger] = [{ requiresRoles: true }, { ...OWN, role: "admin" }];
    assert.equal(authorizeRoleless(rules, { path: "/Put", callers: ["admin"] }, OWN, stranger), stranger);
    assert.ok(authorizeRoleless(rules, RAFT, OWN, stranger) instanceof RheaError);
  });
});
