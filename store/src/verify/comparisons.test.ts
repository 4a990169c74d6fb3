import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { VirtualTime, createRandom } from "@rhea/testkit";
import type { ReplySink } from "../region/reply-sink.js";
import { Comparisons, type ComparisonsOptions } from "./comparisons.js";

/** Compares a region whose pinned state is gone by the time its digest is requested. */
function compareWithLostState(isLeader: boolean) {
  const { clock, scheduler } = new VirtualTime();
  const submit = ({ sink }: { sink: ReplySink }) => sink.command(0, new Uint8Array());
  const position = {
    index: 5,
    descriptor: { peers: [{ peerId: 1, storeId: 1 }] },
    confState: { voters: [1], votersOutgoing: [] },
  };
  const options = {
    env: { clock, scheduler, rng: createRandom(1), logger: silentLogger },
    storeId: 1,
    intervalMs: 0,
    region: () => ({ peerId: 1, appliedIndex: 6, isLeader, proposals: { submit } }),
    states: { positionOf: () => position, result: () => undefined },
  };
  return new Comparisons(options as unknown as ComparisonsOptions).compare(2);
}

describe("a comparison that lacks a replica's digest", () => {
  it("reports that replica as silent", async () => {
    assert.equal((await compareWithLostState(true)).replicas[0]?.state, "silent");
  });

  it("asks for a retry if the leader has changed meanwhile", async () => {
    await assert.rejects(compareWithLostState(false), { retryable: true, message: /its leader changed/ });
  });
});
