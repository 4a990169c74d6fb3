import assert from "node:assert/strict";
import { mkdirSync, readdirSync, statSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { CommandKind } from "@rhea/proto";
import { createRandom } from "@rhea/testkit";
import { checkStoppedData, withStoppedData } from "./stopped-data.js";
import { TestCluster } from "./testing/test-cluster.js";

/** Less than one MiB of dead rows is left to LevelDB. */
const MAX_BYTES = 1.5 * 2 ** 20;

describe("a large range deletion on LevelDB", function () {
  this.timeout(60_000);
  let cluster: TestCluster;
  const path = (...names: string[]): string => join(cluster.directoryOf(1), ...names);
  const engineBytes = (): number =>
    readdirSync(path("kv")).reduce((sum, name) => sum + statSync(path("kv", name)).size, 0);

  // Stops the store with 4 MiB under a tombstone, and one newer row.
  beforeEach(async () => {
    cluster = new TestCluster("leveldb", { voters: 1 });
    await cluster.start(1);
    const [region, random] = [await cluster.leader(2), createRandom(1)];
    const entries = Array.from({ length: 1_024 }, (_, i) => ({
      key: Buffer.from(`k${i}`),
      value: random.bytes(4_096),
    }));
    await region.execute({ kind: CommandKind.CMD_PUT_LIST, entries });
    await region.execute({ kind: CommandKind.CMD_DELETE_RANGE });
    await cluster.put(2, "k5", "new");
    await cluster.stop(1);
  });
  afterEach(() => cluster.destroy());

  it("gives the disk space back after a restart @slow", async () => {
    assert.ok(engineBytes() > 4 << 20);
    await cluster.start(1);
    await cluster.until("the purge", () => cluster.engine(1).rangeTombstones === 0 || undefined);
    await cluster.until("the reclaim", () => (cluster.engine(1).spaceUsage?.usedBytes ?? 0) < MAX_BYTES || undefined);
    await cluster.stop(1);
    assert.ok(engineBytes() < MAX_BYTES, `${engineBytes()} bytes`);
  });

  it("is respected by the offline tools @slow", async () => {
    mkdirSync(path("data"));
    symlinkSync(path("kv"), path("data", "leveldb"));
    const keys: string[] = [];
    await withStoppedData(path(), async ([replica]) => {
      for await (const rows of (replica ?? assert.fail()).rows()) keys.push(...rows.map(({ key }) => String(key)));
    });
    assert.deepEqual(keys, ["k5"]);
    assert.deepEqual((await checkStoppedData(path(), () => Promise.resolve(undefined))).findings, []);
  });
});
