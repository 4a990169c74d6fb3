import assert from "node:assert/strict";
import { MIN_LEVEL } from "@rhea/proto";
import type { Observed, ProcessState } from "../observed.js";
import { plan } from "../plan.js";
import { NOW, RUNNING, observed, pdRecord, view, wanted } from "../testing/plan-fixture.js";

/** Plans a rollout that would restart PD next. Without an image, the processes are local. */
function roll(featureLevel: number, image?: string) {
  const platform: Partial<Observed> = image === undefined ? {} : { specRevision: { id: "", rejections: {} } };
  const pds = [pdRecord(0, { process: { ...RUNNING, outdated: "build" } as ProcessState })];
  const seen = observed({ pds, view: view({ featureLevel }), ...platform });
  const { actions, blocked } = plan(seen, wanted(image === undefined ? {} : { image }), NOW);
  return actions.some(({ kind }) => kind === "restartProcess") ? "restart" : blocked.map(({ reason }) => reason).join();
}

describe("a rollout in a cluster below the lowest feature level", () => {
  it("restarts no local process, and says to stop the cluster", () => {
    assert.match(roll(MIN_LEVEL - 1), /run rhea --stop/);
    assert.equal(roll(MIN_LEVEL), "restart");
  });

  it("goes to the oldest supported release, but not beyond it", () => {
    for (const image of ["rhea:0.7.0", "registry:5000/rhea:v0.10.1-rc.1", "rhea:1.0.0@sha256:ab"]) {
      assert.match(roll(MIN_LEVEL - 1, image), /upgrade it to 0\.6\.0 first/);
      assert.equal(roll(MIN_LEVEL, image), "restart");
    }
    for (const image of ["rhea:0.6.0", "rhea:0.6.7", "rhea:0.5.0", "rhea:ours"])
      assert.equal(roll(MIN_LEVEL - 1, image), "restart");
  });
});
