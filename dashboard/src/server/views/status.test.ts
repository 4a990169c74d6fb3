import assert from "node:assert/strict";
import { STANDBY_GATE, type RegionHealth } from "@rhea/client";
import { healthText } from "../../cluster/regions.js";
import type { Monitor } from "../monitor.js";
import { region } from "../testing/region.js";
import { statusView } from "./status.js";

function healthWith(diskFull: boolean, restore?: { backup: string; since?: number }) {
  const health = healthText(
    { hasQuorum: true, fullyReplicated: true, wantedLearners: 0, diskFull } as RegionHealth,
    null,
  );
  const snapshot = () => ({
    info: { members: [], restore },
    stores: [],
    regions: [region({}), { ...region({}), health }],
    operator: {},
  });
  const fresh = { isFresh: true };
  const monitor = { role: "admin", info: fresh, stores: fresh, regions: fresh, snapshot } as unknown as Monitor;
  return statusView(monitor, "demo", (label, ...args) => ({ label, line: args.join(" ") })).health;
}

describe("the cluster's health", () => {
  it("tells a standby from an unfinished restore", () => {
    assert.deepEqual(healthWith(false, { backup: STANDBY_GATE }), { level: "Standby", problems: [] });
    assert.equal(healthWith(false, { backup: "p1" }).level, "Unavailable");
  });

  it("is Unavailable, not Standby, while a primary that has started awaits its check", () => {
    const { level, problems } = healthWith(false, { backup: STANDBY_GATE, since: 0 });
    assert.deepEqual([level, problems.length], ["Unavailable", 1]);
    assert.match(problems[0]!.message, /no failover has replaced/);
    assert.equal(problems[0]!.command?.line, "standby");
  });

  it("is Disk full while a region accepts only deletes", () => {
    const { level, problems } = healthWith(true);
    assert.deepEqual([level, problems.length], ["Disk full", 1]);
    assert.match(problems[0]!.message, /only reads and deletes: 1 of 2. Expand the volumes/);
    assert.equal(healthWith(false).level, "Healthy");
  });
});
