import assert from "node:assert/strict";
import { kubeFlagsFirst } from "./kube-flags.js";

describe("kubectl's own flags", () => {
  for (const [given, parsed = given] of [
    ["keyspace demo list -n db", "-n db keyspace demo list"],
    [
      "-n=db status --context=a=b demo --kubeconfig k -o json",
      "-n db --context a=b --kubeconfig k status demo -o json",
    ],
    ["ctl demo lock a --context job -n db -- echo -n hi", "-n db ctl demo lock a --context job -- echo -n hi"],
    ["--context prod ctl demo lock a -- true"],
    ["scan demo --prefix -n --limit 1"],
    ["status demo -n"],
  ] as [string, string?][])
    it(`are found in ${given}`, () => {
      assert.equal(kubeFlagsFirst(given.split(" ")).join(" "), parsed);
    });
});
