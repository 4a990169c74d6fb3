import assert from "node:assert/strict";
import { operatorCommand } from "./operator-command.js";

describe("rhea-operator --cluster-domain", () => {
  const parse = (...args: string[]) =>
    operatorCommand({ RHEA_DEFAULT_IMAGE: "rhea:1" }).parse(args, { from: "user" }).opts<{ clusterDomain: string }>()
      .clusterDomain;

  it("accepts DNS names and nothing else", () => {
    assert.deepEqual([parse(), parse("--cluster-domain=Corp.Test.")], ["cluster.local", "corp.test"]);
    for (const bad of ["", "a..b", "*.a", "a b", "-a"])
      assert.throws(() => parse(`--cluster-domain=${bad}`), /DNS name/);
  });
});
