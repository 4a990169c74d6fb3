import assert from "node:assert/strict";
import { wireError } from "../test-support/fake-cluster.js";
import { makeWorld } from "../test-support/world.js";

const ISSUE_AT = 4_000_000_000_000;
const TOO_OLD = wireError("SESSION_EXPIRED", { issueAt: ISSUE_AT, maybeApplied: true });

describe("a write that is refused for its time of issue", () => {
  it("goes again with the store's time, which later writes take at once", async () => {
    const { time, cluster, client } = await makeWorld();
    cluster.intercept = ({ command }) => ((command?.issuedAt ?? 0) < ISSUE_AT ? TOO_OLD : "serve");
    for (const key of ["a", "b"]) await time.until(client.put(key, "1"));
    assert.deepEqual([cluster.seen.length, cluster.applied.length], [3, 2]);
  });

  it("fails where an earlier attempt may have been applied", async () => {
    const { time, cluster, client } = await makeWorld();
    const fates = [wireError("UNAVAILABLE"), TOO_OLD];
    cluster.intercept = () => fates.shift() ?? "serve";
    await assert.rejects(time.until(client.put("a", "1")), { code: "SESSION_EXPIRED" });
    assert.equal(cluster.applied.length, 0);
  });
});
