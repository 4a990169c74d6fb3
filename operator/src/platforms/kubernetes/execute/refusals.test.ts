import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { plan } from "../../../plan/index.js";
import { NOW, observed, wanted } from "../../../plan/testing/plan-fixture.js";
import { withLastingRefusals } from "./refusals.js";
import { attempt } from "./writer.js";

describe("a write that keeps failing", () => {
  for (const [code, stalled] of [
    ["KUBE_FORBIDDEN", "True"],
    ["OPERATION_REFUSED", "True"],
    ["DEADLINE_EXCEEDED", "False"],
    ["UNAVAILABLE", "False"],
  ] as const) {
    it(`with ${code} makes Stalled ${stalled}`, async () => {
      const blocked = await attempt("demo-pd", () => Promise.reject(new RheaError(code, "failed")));
      const reported = blocked.map((each) => ({ ...each, since: "1970-01-01T00:00:00Z" }));
      const { status } = withLastingRefusals(plan(observed(), wanted(), NOW), blocked, reported, 60_000);
      assert.equal(status.conditions.find(({ type }) => type === "Stalled")?.status, stalled);
    });
  }
});
