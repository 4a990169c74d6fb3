import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { RESOURCES } from "../../../kube/index.js";
import { observed, pdRecord } from "../../../plan/testing/plan-fixture.js";
import { labelsOf } from "../../../specs/index.js";
import { preemptForData } from "./preemption.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { ReconcilerState } from "../reconciler-state.js";
import { makeFixture, metadataOf } from "../testing/platform-fixture.js";
import { readClocks } from "../times.js";

/** Returns the deletions of one minute in which a quota of `limit` pods, with 7 in use, keeps refusing PD. */
async function deletions(limit: number, initialised = true): Promise<readonly string[]> {
  const api = makeFixture();
  for (const name of ["first", "second", "unready", "demo-backup"])
    api.put(RESOURCES.pods, {
      metadata: metadataOf(name, { labels: labelsOf({ name: "demo" }, name === "demo-backup" ? "backup" : "gateway") }),
      status: { conditions: [{ type: "Ready", status: name === "unready" ? "False" : "True" }] },
    });
  const why = `exceeded quota: team, requested: pods=1, used: pods=7, limited: pods=${limit}`;
  const context = {
    deps: { caches: api.caches, logger: silentLogger },
    objects: api.objects(),
    observed: observed({ pds: [pdRecord(0, { initialised, refusal: { why, isQuota: true, sinceMs: 0 } })] }),
    reconcilerState: new ReconcilerState("uid"),
    writer: api.writer,
  } as ReconcileContext;
  const seen: string[] = [];
  for (let nowMs = 0; nowMs < 60_000; nowMs += 5_000) {
    const times = readClocks({ monotonicMs: () => nowMs, wallMs: () => nowMs });
    await preemptForData({ ...context, times }, [{ object: "demo-pd-0", reason: why }]);
    seen.push(...api.writes.splice(0).map((write) => `${nowMs / 1000} s: ${write}`));
  }
  return seen;
}

describe("a member that a quota refuses", () => {
  it("displaces gateways and the backup agent one at a time, but not the last ready gateway", async () => {
    assert.deepEqual(await deletions(7), [
      "10 s: delete pods unready",
      "20 s: delete pods second",
      "30 s: delete pods demo-backup",
    ]);
  });

  it("displaces nothing if it still would not fit, or has no data", async () => {
    assert.deepEqual([await deletions(5), await deletions(7, false)], [[], []]);
  });
});
