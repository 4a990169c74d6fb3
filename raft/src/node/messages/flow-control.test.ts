import { deepEqual, ok } from "node:assert/strict";
import { RaftMethods } from "@rhea/proto";
import { TestCluster, type TestStore } from "../testing/test-store.js";

const KIB = 1024;
const WINDOW = 64 * KIB;
/** What fits in the outbox to a store. */
const OUTBOX = 8 * WINDOW;
const LIMITS = { maxInflightBytes: WINDOW, maxMessageBytes: 8 * KIB };
const VALUE_BYTES = 4 * KIB;

describe("raft host: flow control", () => {
  let cluster: TestCluster;
  /** Bytes that the first store has sent to the third. */
  let sentBytes: number;

  beforeEach(() => {
    cluster = new TestCluster();
    sentBytes = 0;
    cluster.net.sim.intercept = (path, from, to, bytes) => {
      if (path === RaftMethods.Messages.path && from === "store-1" && to === "store-3") sentBytes += bytes.length;
      return bytes;
    };
  });

  afterEach(() => cluster.assertNoFatal());

  /** Starts three stores of which the first leads all groups. */
  async function start(groups: readonly number[]): Promise<void> {
    await cluster.start(3, groups, LIMITS);
    await cluster.moveLeaders(groups, cluster.store(1));
  }

  const hasAll = (store: TestStore, groups: readonly number[], count: number): boolean =>
    groups.every((groupId) => store.texts(groupId).length === count);

  /** Writes `bytes` to each group and waits until the first two stores have them; returns the number of entries. */
  async function write(groups: readonly number[], bytes: number): Promise<number> {
    const count = Math.ceil(bytes / VALUE_BYTES);
    for (const groupId of groups) {
      for (let i = 0; i < count; i++) {
        const data = Buffer.alloc(VALUE_BYTES, `${groupId} ${i} `);
        cluster.store(1).node(groupId).apply({ data });
      }
    }
    const written = [cluster.store(1), cluster.store(2)];
    await cluster.time.until("written", () => written.every((store) => hasAll(store, groups, count)));
    return count;
  }

  const cases = [
    { what: "a group", groups: [7], bytes: 3 * OUTBOX },
    { what: "many groups", groups: Array.from({ length: 24 }, (_, i) => 100 + i), bytes: OUTBOX / 8 },
  ];
  for (const { what, groups, bytes } of cases) {
    it(`sends a store that comes back what it lacks of ${what} once, though it is more than the outbox takes @slow`, async () => {
      await start(groups);
      cluster.store(3).kill();
      const count = await write(groups, bytes);
      sentBytes = 0;
      await cluster.store(3).open(LIMITS);
      await cluster.time.until("it has caught up", () => hasAll(cluster.store(3), groups, count));
      const lacked = groups.length * count * VALUE_BYTES;
      ok(lacked >= 3 * OUTBOX);
      ok(sentBytes >= lacked && sentBytes < 1.1 * lacked, `${sentBytes} bytes were sent for ${lacked}`);
      for (const groupId of groups) deepEqual(cluster.store(3).machine(groupId).eventsOf("snapshot"), []);
    });

    it(`bounds what it has of ${what} on its way to a store whose disk does not answer @slow`, async () => {
      await start(groups);
      const release = cluster.store(3).holdSyncs("log");
      sentBytes = 0;
      const count = await write(groups, bytes);
      await cluster.time.advance(3_000);
      ok(sentBytes < 6 * WINDOW, `${sentBytes} bytes were sent`);
      release();
      await cluster.time.until("it has caught up", () => hasAll(cluster.store(3), groups, count));
      const written = groups.length * count * VALUE_BYTES;
      ok(sentBytes < 1.2 * written, `${sentBytes} bytes were sent for ${written}`);
    });
  }
});
