import assert from "node:assert/strict";
import type { Entry } from "../../core/types.js";
import type { RaftObserver } from "../host-api.js";
import { TestCluster } from "../testing/test-store.js";

describe("an observer's onCommitted", () => {
  const lastText = (entries: readonly Entry[]) => Buffer.from(entries.at(-1)?.data ?? []).toString();

  /** Commits the text "a" and returns the leader's term. */
  async function commit(observer: RaftObserver): Promise<number> {
    const cluster = new TestCluster();
    cluster.hostOptions = { observer };
    await cluster.start(1);
    await cluster.write("a");
    return (await cluster.elected()).node().term;
  }

  it("receives the entries if it declares three parameters", async () => {
    let seen: unknown;
    await commit({ onCommitted: (groupId, peerId, entries) => (seen = [groupId, peerId, lastText(entries)]) });
    assert.deepEqual(seen, [7, 11, "a"]);
  });

  it("receives the term and the entries if it declares four", async () => {
    let seen: unknown;
    const leaderTerm = await commit({
      onCommitted: (groupId, peerId, term, entries) => (seen = [groupId, peerId, term, lastText(entries)]),
    });
    assert.deepEqual(seen, [7, 11, leaderTerm, "a"]);
  });
});
