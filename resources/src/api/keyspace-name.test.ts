import assert from "node:assert/strict";
import { keyspaceNameProblem } from "@rhea/proto";
import * as fc from "fast-check";
import { keyspaceNameOf, reservedNameProblem } from "./keyspace-name.js";

const object = (namespace: string, name: string) => ({
  metadata: { namespace, name },
  spec: { clusterName: "demo", clusterNamespace: "db" },
});

describe("the name of a RheaKeyspace's keyspace", () => {
  it("is stable, because stored data is found by it", () => {
    assert.equal(keyspaceNameOf(object("db", "orders")), "orders");
    assert.equal(keyspaceNameOf(object("team-a", "orders")), "team-a-orders--ns-75c1a60b898072af828207cf");
  });

  it("is valid, unambiguous and reserved in the cluster's namespace, even when truncated", async () => {
    const part = fc.stringMatching(/^[a0][-a0]{0,29}[a0]$/, { size: "max" });
    await fc.assert(
      fc.property(part, part, part, (a, b, c) => {
        const name = keyspaceNameOf(object(`${a}-${b}`, c));
        assert.equal(keyspaceNameProblem(name), undefined);
        assert.notEqual(name, keyspaceNameOf(object(a, `${b}-${c}`)));
        assert.match(reservedNameProblem(object("db", name)) ?? "", /reserved/);
        assert.equal(reservedNameProblem(object("db", `${a}-${b}`)), undefined);
      }),
    );
  });
});
