import assert from "node:assert/strict";
import { KeyspaceRecord, toBytes } from "@rhea/proto";
import { accessProblem } from "./client-access.js";

describe("a certificate from a shared CA", () => {
  const admitted = (names: string[], isAuthEnabled: boolean) => {
    const policy = KeyspaceRecord.decode(
      toBytes(KeyspaceRecord, { isAuthEnabled, settings: { clientNames: { names } } }),
    );
    return ["app", "root"].filter(
      (user) => accessProblem(policy, { user, authority: "ca", hasSharedCa: true }) === undefined,
    );
  };

  it("needs auth if the keyspace lists no names, and is then never root", () => {
    assert.deepEqual([admitted([], false), admitted([], true)], [[], ["app"]]);
  });

  it("is admitted by its listed name, or by a wildcard", () => {
    assert.deepEqual([admitted(["root"], true), admitted(["*"], false)], [["root"], ["app", "root"]]);
  });
});
