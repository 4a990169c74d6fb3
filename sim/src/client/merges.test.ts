/** A client whose routes are from before a merge. */
import assert from "node:assert/strict";
import { createClient } from "@rhea/client";
import { KvMethods, type KvRequestsInit } from "@rhea/proto";
import { retryUntilAccepted, regionsOf, splitAt, waitFor, finishCall } from "../merges/merge-context.js";
import { processEnvironment } from "../world/process-environment.js";
import { startSmallCluster } from "../world/small-cluster.js";
import { createSimContext } from "../world/context.js";

const RAFT = { tickMs: 100, electionTicks: 6, heartbeatTicks: 2, maxMessageBytes: 4096 };
const KEYS = ["a", "b", "c", "d", "e", "f"];

/** Three regions of two keys each, all known to the client. */
async function start() {
  const cluster = await startSmallCluster(createSimContext(1), { storeCount: 3, raft: RAFT });
  const { pd, admin } = cluster;
  const client = createClient({ pd }, processEnvironment(cluster, "c"));
  const finish = <T>(call: Promise<T>) => finishCall(cluster, 20_000, call);
  for (const key of ["c", "e"]) assert.ok(await splitAt(cluster, key));
  await finish(client.putAll(KEYS.map((key) => ({ key, value: "0" }))));
  const mergeAll = async () => {
    const [left, , right] = regionsOf(cluster);
    for (const { regionId } of [left!, right!]) {
      assert.ok(await retryUntilAccepted(cluster, () => admin.merge(regionId)));
      assert.ok(
        await waitFor(cluster, 5_000, () => regionsOf(cluster).every((region) => region.regionId !== regionId)),
      );
    }
  };
  return { cluster, client, finish, mergeAll };
}

describe("a client after merges", function () {
  this.timeout(60_000);

  it("makes an atomic call on keys that were apart @slow", async () => {
    const { client, finish, mergeAll } = await start();
    const swap = (expect: string, update: string) =>
      client.compareAndPutAll(["a", "f"].map((key) => ({ key, expect, update })));
    assert.equal(await finish(swap("0", "1")), true);
    await mergeAll();
    assert.equal(await finish(swap("1", "2")), true);
  });

  for (const reverse of [false, true])
    it(`gives each key once in an iteration that began before them, reverse: ${reverse} @slow`, async () => {
      const { client, finish, mergeAll } = await start();
      const iterator = client.iterator({ bufSize: 1, reverse });
      const keys = [String((await finish(iterator.next())).value?.key)];
      await mergeAll();
      for (let next; !(next = await finish(iterator.next())).done;) keys.push(String(next.value.key));
      assert.deepEqual(keys, reverse ? KEYS.toReversed() : KEYS);
    });

  it("deletes a range that it still takes for three regions", async () => {
    const { client, finish, mergeAll } = await start();
    await mergeAll();
    await finish(client.deleteRange("b", "f"));
    assert.deepEqual(
      (await finish(client.scan())).map(({ key }) => String(key)),
      ["a", "f"],
    );
  });

  it("watches the merged region with one request, and misses nothing @slow", async () => {
    const { cluster, client, finish, mergeAll } = await start();
    let marks = 0;
    const watch = await finish(
      client.watch({ prefix: "", atomic: false, progressMs: 1_000, onProgress: () => marks++ }),
    );
    const keys: string[] = [];
    const loop = (async () => {
      for await (const { key } of watch) if (keys.push(String(key)) === 6) break;
    })();
    await finish(client.putAll(["a", "c", "e"].map((key) => ({ key, value: "1" }))));
    await mergeAll();
    await waitFor(cluster, 6_000, () => false);
    const ranges = new Set<string>();
    cluster.net.tap = (from, _to, path, message) => {
      if (from !== "c" || path !== KvMethods.Operations.path) return;
      for (const { read } of ((message as KvRequestsInit).regions ?? []).flatMap(({ operations }) => operations ?? []))
        if (read?.changes) ranges.add(`${String(read.key)}..${String(read.endKey)}`);
    };
    marks = 0;
    await waitFor(cluster, 3_000, () => false);
    assert.deepEqual([[...ranges], marks > 0], [[".."], true]);
    await finish(client.putAll(["b", "d", "f"].map((key) => ({ key, value: "1" }))));
    await finish(loop);
    assert.deepEqual(keys.toSorted(), KEYS);
  });
});
