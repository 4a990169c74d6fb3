/** A small version of `npm run bench -- age`. It counts only LevelDB, which the ballast and raft log would dwarf. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { until } from "../harness/process.js";
import { AgeingCluster } from "./ageing-cluster.js";
import { diskUsage } from "./disk-usage.js";

const SIZE = { keys: 64, valueBytes: 16 << 10 };
const TTL_MS = 300;
const GENERATIONS = 20;
/** The dead bytes that a store tolerates depend on it. */
const WRITE_BUFFER_BYTES = 512 << 10;
const SLACK_BYTES = 16 * WRITE_BUFFER_BYTES;

describe("a cluster that has replaced its data 20 times, through a rolling restart", () => {
  let cluster: AgeingCluster;
  afterEach(() => cluster.close());

  it("reads right, holds little more than its live data, and can be restored @long", async () => {
    const storeFlags = [`--leveldb.write-buffer-bytes=${WRITE_BUFFER_BYTES}`];
    cluster = new AgeingCluster(SIZE, TTL_MS, { storeFlags });
    const replaceHalf = async (): Promise<void> => {
      for (let count = 0; count < GENERATIONS / 2; count++) await cluster.replaceData();
    };
    await cluster.start();
    await replaceHalf();
    await Promise.all([replaceHalf(), cluster.rollingRestart()]);

    const maxBytes = 2 * cluster.liveBytes + SLACK_BYTES;
    const sizes = () => cluster.stores.map(({ dataPath }) => diskUsage(join(dataPath, "data", "leveldb")).bytes);
    const isReclaimed = async () => sizes().every((bytes) => bytes > 0 && bytes <= maxBytes);
    await until("the space is reclaimed", isReclaimed, 90_000).catch(() =>
      assert.fail(`the stores hold ${sizes().join(", ")} bytes, expected at most ${maxBytes}`),
    );
    await cluster.verifyRestore();
  }).timeout(600_000);
});
