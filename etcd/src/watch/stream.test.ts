import assert from "node:assert/strict";
import { Rig, keysUpTo } from "../testing/test-cluster.js";

describe("a compaction under a slow watch stream", () => {
  for (const storeId of [1, 4])
    for (const fragment of [false, true])
      it(`cancels only the watcher that it overtook (store ${storeId}, fragment ${fragment}) @slow`, async () => {
        const rig = await Rig.start();
        for (const value of "abcde")
          for (const key of keysUpTo(20)) await rig.at(1).must("Put", { key, value: value.repeat(50_000) });
        const call = await rig.at(storeId).watch({ key: "other", watchId: 1n }, { readMs: 100 });
        call.send({ createRequest: { key: "k", rangeEnd: "l", startRevision: 2, watchId: 2n, fragment } });
        await rig.time.until("part of a response", () => call.receivedBytes > 1_000);
        await rig.at(1).must("Compact", { revision: 101, physical: true });
        await rig.at(1).must("Put", { key: "other" });
        await rig.time.advance(60_000);

        const of = (id: bigint) => call.responses.filter(({ watchId, created }) => watchId === id && created !== true);
        const revisionsOf = (id: bigint) =>
          of(id).flatMap(({ events = [] }) => events.map(({ kv }) => kv?.modRevision));
        assert.equal(call.status, undefined);
        assert.deepEqual(revisionsOf(1n), [102]);
        assert.deepEqual(
          revisionsOf(2n),
          keysUpTo(20).map((_, at) => at + 2),
        );
        assert.deepEqual(
          of(2n).map(({ compactRevision }) => compactRevision),
          [undefined, 101],
        );
        assert.equal(rig.peer(1).replica.tenant.budgets.responses.usedBytes, 0);
      });
});
