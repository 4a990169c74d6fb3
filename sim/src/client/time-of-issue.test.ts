import assert from "node:assert/strict";
import { wireError } from "./testing/fault-proxy.js";
import { makeSimulation } from "./testing/simulation.js";

const ISSUE_AT = 1_700_000_001_000;
const TOO_OLD = wireError("SESSION_EXPIRED", { issueAt: ISSUE_AT, maybeApplied: true });

describe("a write that is refused for its time of issue", () => {
  it("goes again with the store's time, which later writes take at once", async () => {
    const { client, proxy, stores, time } = await makeSimulation();
    proxy.intercept = ({ command }) => ((command?.issuedAt ?? 0) < ISSUE_AT ? TOO_OLD : "serve");
    for (const key of ["a", "b"]) await time.finish(client.put(key, "1"));
    assert.deepEqual([proxy.seen.length, await stores.keys()], [3, ["a", "b"]]);
  });

  it("fails where an earlier attempt may have been applied", async () => {
    const { client, proxy, stores, time } = await makeSimulation();
    const fates = [wireError("UNAVAILABLE"), TOO_OLD];
    proxy.intercept = () => fates.shift() ?? "serve";
    await assert.rejects(time.finish(client.put("a", "1")), { code: "SESSION_EXPIRED" });
    assert.deepEqual(await stores.keys(), []);
  });
});
