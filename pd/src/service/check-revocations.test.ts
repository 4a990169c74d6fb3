import assert from "node:assert/strict";
import { CREDENTIALS_LEVEL } from "@rhea/proto";
import { checkRevocations } from "./check-revocations.js";

describe("a new revocation", () => {
  const caller = { clusterId: 7, role: "admin", name: "root", notBeforeMs: 1_000 };
  const check = (change: object, featureLevel = CREDENTIALS_LEVEL) =>
    checkRevocations([{ role: "admin", name: "root", beforeMs: 1_000, ...change }], {
      caller,
      featureLevel,
      wallMs: 2_000,
    });

  it("may cover the caller's earlier certificates, but not the one that it calls with", () => {
    check({});
    assert.throws(() => check({ beforeMs: 1_001 }), /own certificate/);
  });

  it("is refused for a server, a malformed name, a missing or future time, and in an older cluster", () => {
    assert.throws(() => check({ role: "store" }), /role must be/);
    assert.throws(() => check({ name: "client/ada" }), /name must be/);
    for (const beforeMs of [0, 3_600_000]) assert.throws(() => check({ name: "other", beforeMs }), /not in the future/);
    assert.throws(() => check({}, CREDENTIALS_LEVEL - 1), { code: "VERSION_UNSUPPORTED" });
  });
});
