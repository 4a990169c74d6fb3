import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { STARTED_EMPTY } from "@rhea/proto";
import * as fc from "fast-check";
import { pointId } from "../repository/names.js";
import { resolvePoint } from "../repository/resolve.js";
import type { PointSelector } from "../repository/restore-point.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { decideBootstrap, type BootstrapRequest } from "./bootstrap.js";

const selector = { clusterName: "demo" };

function setUp() {
  const fixture = archiveFixture();
  const { repository, time, cluster, point, newWriter } = fixture;
  const dependencies = {
    repository,
    nowMs: () => time.clock.wallMs(),
    sleep: (ms: number) => time.advance(ms),
    notify: () => undefined,
  };
  return {
    ...fixture,
    decide: (more: Partial<BootstrapRequest> = {}) =>
      decideBootstrap(dependencies, { mode: "if-exists", selector, ...more }),
    archive: (clusterId: number, clusterName?: string, restoredFrom = STARTED_EMPTY) => {
      Object.assign(cluster, { clusterId, restoredFrom });
      return point(newWriter({ clusterName }));
    },
  };
}

describe("the start of a new cluster", () => {
  it("follows the last cluster through any sequence of restores, rollbacks and fresh starts @slow", async () => {
    const steps = fc.array(fc.constantFrom("restore", "rollback", "afresh", "lost before its first point"), {
      maxLength: 7,
    });
    await fc.assert(
      fc.property(steps, fc.boolean(), async (sequence, isFirstNamed) => {
        const { decide, archive, repository } = setUp();
        assert.deepEqual([await decide(), await decide({ mode: "empty" })], ["empty", "empty"]);
        const { timeMs } = await archive(1, isFirstNamed ? "demo" : undefined);
        let last = 1;
        let supersedeClusterId: number | undefined; // stays in the manifest
        for (const step of [...sequence, "restore"]) {
          await assert.rejects(
            decide({ mode: "empty", supersedeClusterId }),
            new RegExp(`--supersede-cluster=${last} `),
          );
          if (step === "afresh") supersedeClusterId = last;
          assert.equal(await decide({ supersedeClusterId }), step === "afresh" ? "empty" : "restore");
          const point = await resolvePoint(repository, { ...selector, atMs: step === "rollback" ? timeMs : undefined });
          assert.equal(point.clusterId, step === "rollback" ? 1 : last);
          if (step !== "lost before its first point")
            await archive(++last, "demo", step === "afresh" ? STARTED_EMPTY : point.id);
        }
      }),
      { numRuns: 20 },
    );
  });

  it("refuses a fixed source from which a later cluster has continued, until that one is superseded", async () => {
    const { decide, archive } = setUp();
    assert.equal(await decide({ mode: "check" }), "restore");
    const [earlier, point] = [await archive(1, "demo"), await archive(1, "demo")];
    const id = pointId(point.entry);
    const pins = [{ id }, { atMs: point.timeMs }, { clusterId: 1 }];
    const check = (pin: PointSelector, more: Partial<BootstrapRequest> = {}) =>
      decide({ mode: "check", selector: { ...selector, ...pin }, ...more });
    for (const pin of pins) assert.equal(await check(pin), "restore");
    await archive(2, "demo", id);
    const refusal = { code: "ALREADY_EXISTS", message: /--supersede-cluster=2$/ };
    // Without a selector, the source is another location.
    for (const pin of [...pins, {}]) {
      await assert.rejects(check(pin), refusal);
      assert.equal(await check(pin, { supersedeClusterId: 2 }), "restore");
    }
    await assert.rejects(check({ id }, { mode: "if-exists" }), refusal);
    assert.equal(await check({ id: pointId(earlier.entry) }), "restore");
    await archive(3, "demo", id);
    await assert.rejects(check({ id }, { supersedeClusterId: 2 }), /--supersede-cluster=3$/);
  });

  it("takes no cluster for the former one's successor that began empty without a check", async () => {
    const { archive, repository } = setUp();
    const id = pointId((await archive(1, "demo")).entry);
    for (let point = 0; point < 2; point++) {
      await archive(2, "demo", "");
      await assert.rejects(resolvePoint(repository, selector), /choose one with --source-cluster/);
    }
    await archive(2, "demo", id);
    assert.equal((await resolvePoint(repository, selector)).clusterId, 2);
  });

  it("refuses a point from which a cluster with the same id has continued", async () => {
    const { decide, archive } = setUp();
    const id = pointId((await archive(1, "demo")).entry);
    await archive(1, "demo", id);
    await assert.rejects(decide({ mode: "check", selector: { id } }), /--supersede-cluster=1$/);
  });

  it("never takes an unreadable location, or data without manifests, for an empty one", async () => {
    const { decide, archive, repository, store, names } = setUp();
    await archive(7, "demo");
    for (const name of await names()) if (!name.startsWith("data/")) await store.delete(name);
    await assert.rejects(decide(), /damaged backup of cluster 7/);
    assert.equal(await decide({ supersedeClusterId: 7 }), "empty");
    repository.store.list = () => {
      throw new RheaError("UNAVAILABLE", "connection refused");
    };
    for (const mode of ["empty", "if-exists"] as const) await assert.rejects(decide({ mode }), /connection refused/);
  });

  it("does not take over from an idle cluster, and waits only until two minutes after its last point", async () => {
    const { decide, startAgent, time, cluster } = setUp();
    const agent = startAgent(selector);
    await time.advance(1_000);
    for (const supersedeClusterId of [undefined, cluster.clusterId])
      await assert.rejects(decide({ supersedeClusterId }), /still archives/);
    await agent.stop();
    await time.advance(50_000);
    assert.equal(await decide(), "restore");
    assert.equal(time.clock.wallMs() - Date.parse(agent.status().latestRestorableTime ?? ""), 120_000);
  });

  it("shares a location with a running cluster of another name", async () => {
    const { decide, archive, startAgent, repository } = setUp();
    await archive(7, "other");
    assert.equal(await decide({ mode: "empty" }), "empty");
    await archive(8, "demo");
    await archive(7, "other");
    startAgent();
    assert.equal(await decide(), "restore");
    assert.equal((await resolvePoint(repository, selector)).clusterId, 8);
    await assert.rejects(resolvePoint(repository), /several clusters/);
  });

  it("follows a cluster that is renamed, and renamed back", async () => {
    const { decide, archive, repository } = setUp();
    await archive(7, "demo");
    assert.equal(await decide({ selector: { clusterName: "renamed" } }), "restore");
    await archive(8, "renamed", (await resolvePoint(repository)).id);
    assert.equal((await resolvePoint(repository, selector)).clusterId, 8);
  });

  it("is never empty if a point is named or partly restored", async () => {
    const { decide } = setUp();
    for (const pinned of [{ atMs: 1 }, { id: "p" }, { clusterId: 7 }])
      assert.equal(await decide({ selector: pinned }), "restore");
    assert.equal(await decide({ unfinished: "p" }), "restore");
    await assert.rejects(decide({ mode: "empty", unfinished: "p" }), /unfinished/);
  });
});
