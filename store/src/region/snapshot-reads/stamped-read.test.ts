import assert from "node:assert/strict";
import { fromLatin1 } from "@rhea/common";
import { CommandKind, Read, ReadKind, SnapshotStep, toBytes, type ReadResultInit } from "@rhea/proto";
import { VirtualStores } from "../../testing/virtual-stores.js";

describe("a stamped read @slow", () => {
  it("has the revision of a large range deletion that it has waited for", async () => {
    const stores = await new VirtualStores().begin();
    await stores.put(1, "b", "v".repeat(300 << 10));
    const region = stores.replica(1, 1);
    const read = Read.decode(
      toBytes(Read, { kind: ReadKind.READ_SCAN, snapshot: { step: SnapshotStep.SNAPSHOT_READ } }),
    );
    const runExclusive = region.runExclusive.bind(region);
    const result = new Promise<ReadResultInit>((resolve, reject) => {
      region.runExclusive = (work) => {
        const done = runExclusive(work);
        region.reads.serveAgain({
          id: 0,
          read,
          epoch: undefined,
          sink: { read: (_, page) => resolve(page), error: (_, error) => reject(error), command: () => assert.fail() },
        });
        return done;
      };
    });
    await stores.execute(1, { kind: CommandKind.CMD_DELETE_RANGE, key: fromLatin1("a"), endKey: fromLatin1("c") });
    const { entries, stamps } = await stores.time.finish(result);
    assert.deepEqual([entries, stamps?.[0]?.revision], [[], region.revision]);
  });
});
