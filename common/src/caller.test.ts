import assert from "node:assert/strict";
import { callerOf, callerUri, refusalOf, requireOwnName } from "./caller.js";

describe("who a certificate names", () => {
  const caller = { clusterId: 7, role: "store", name: "demo-store-0" };

  it("is read from its one URI of ours", () => {
    assert.deepEqual(callerOf(`DNS:a.b, IP Address:127.0.0.1, URI:${callerUri(caller)}`), caller);
    assert.deepEqual(callerOf(`URI:spiffe://x/y, URI:${callerUri(caller)}`), caller);
  });

  it("is not said where it has no URI of ours", () => {
    for (const names of [undefined, "", "DNS:a", "URI:https://a/b"]) assert.equal(callerOf(names), undefined, names);
  });

  it("may call nothing where the URI is malformed or one of two", () => {
    const uri = callerUri(caller);
    const malformed = ["0/store/a", "7/store/", "7/store/a/b", "x/store/a", "7/client/Ada", "7/client/a_b"];
    for (const names of [
      `${uri}, URI:${uri}`,
      `"${uri}"`,
      uri.toUpperCase(),
      ...malformed.map((rest) => `rhea://${rest}`),
    ])
      assert.match(
        refusalOf({ path: "/Open" }, callerOf(`URI:${names}`) ?? caller, caller)?.message ?? "",
        /one URI/,
        names,
      );
  });

  it("is held to its role also by a server whose own certificate has none yet", () => {
    const raft = { path: "/Raft", callers: ["same role"] };
    assert.equal(refusalOf(raft, caller, undefined), undefined);
    assert.equal(refusalOf(raft, { ...caller, role: "client" }, undefined)?.code, "PERMISSION_DENIED");
  });

  it("speaks for itself alone", () => {
    requireOwnName(caller, { name: "demo-store-0" });
    requireOwnName(undefined, { name: "anybody" });
    assert.throws(() => requireOwnName(caller, { name: "demo-store-1" }), { code: "PERMISSION_DENIED" });
  });
});
