import assert from "node:assert/strict";
import { MAX_REVOCATIONS, RevocationList } from "@rhea/proto";
import { checkRevocations } from "./check-revocations.js";

describe("a new revocation", () => {
  const caller = { clusterId: 7, role: "admin", name: "root", notBeforeMs: 1_000 };
  const check = (change: object, known = new RevocationList()) =>
    checkRevocations([{ role: "admin", name: "root", beforeMs: 1_000, ...change }], {
      caller,
      known,
      wallMs: 2_000,
    });

  it("may cover the caller's earlier certificates, but not the one that it calls with", () => {
    check({});
    assert.throws(() => check({ beforeMs: 1_001 }), /own certificate/);
  });

  it("fits a full list only for a listed name or the caller's own", () => {
    const entries = Array.from({ length: MAX_REVOCATIONS }, (_, n) => ({ role: "admin", name: `n${n}`, beforeMs: 1 }));
    const full = new RevocationList(entries);
    for (const name of ["root", "n1"]) check({ name }, full);
    assert.throws(() => check({ name: "other" }, full), /at most 4096 names/);
  });

  it("is refused for a server, a malformed name, and a missing or future time", () => {
    assert.throws(() => check({ role: "store" }), /role must be/);
    assert.throws(() => check({ name: "client/ada" }), /name must be/);
    for (const beforeMs of [0, 3_600_000]) assert.throws(() => check({ name: "other", beforeMs }), /not in the future/);
  });
});
