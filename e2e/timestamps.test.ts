/**
 * Timestamps from real PD members whose leaders are killed in a loop. `RHEA_KILLS=n` makes it longer. Runs the built
 * programs.
 */
import assert from "node:assert/strict";
import { timestampParts, type RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { folderPerTest, closersPerTest } from "@rhea/testkit";
import { HandCluster } from "./harness/hand-cluster.js";
import { PROGRAMS, run, until } from "./harness/process.js";

const KILLS = Number(process.env["RHEA_KILLS"] ?? 4);
const MEMBERS = ["pd-0", "pd-1", "pd-2"];

/**
 * Takes timestamps until it is stopped, and notes every one that is not above all that were received before its call.
 */
function takeWith(clients: readonly RheaClient[]) {
  const seen = { highest: 0n, calls: 0, leadMs: 0, wrong: [] as string[], isStopped: false };
  const firsts = new Set<bigint>();
  const loops = [...clients, ...clients].map(async (client, i) => {
    while (!seen.isStopped) {
      const [before, count] = [seen.highest, i === 0 ? 65_536 : 1];
      const first = await client.getTimestamps(count);
      if (first <= before || firsts.has(first)) seen.wrong.push(`${first} after ${before}`);
      firsts.add(first);
      if (first + BigInt(count - 1) > seen.highest) seen.highest = first + BigInt(count - 1);
      seen.leadMs = Math.max(seen.leadMs, timestampParts(first).physicalMs - Date.now());
      seen.calls++;
    }
  });
  const ended = Promise.allSettled(loops);
  const stop = async (): Promise<void> => {
    seen.isStopped = true;
    for (const loop of await ended) if (loop.status === "rejected") throw loop.reason;
  };
  return { seen, stop };
}

describe("timestamps of real processes @long", function () {
  this.timeout(120_000 + KILLS * 30_000);
  const closers = closersPerTest();
  const at = folderPerTest();

  it("rise across clients while leaders are killed, and over a restart of all members", async () => {
    const cluster = closers.keep(new HandCluster(at("data"), "t", 3));
    const all = [...MEMBERS, "store-0"];
    await cluster.start(all, await cluster.pickAddresses());
    const pd = cluster.pdAddresses;
    const clients = [await cluster.client(), closers.keep(await connect({ pd, timeoutMs: 30_000 }))] as const;
    const { seen, stop } = takeWith(clients);
    const served = (calls = seen.calls + 40) => until("timestamps", async () => seen.calls > calls, 60_000);
    const leader = () =>
      until(
        "three sound voters",
        async () => {
          const sound = (await clients[0].admin.members()).filter(({ isVoter, isHealthy }) => isVoter && isHealthy);
          return sound.length === 3 ? sound.find(({ isLeader }) => isLeader)?.name.slice("t-".length) : undefined;
        },
        60_000,
      );
    for (let kill = 0; kill <= KILLS; kill++) {
      await served();
      const name = await leader();
      const victims = kill === KILLS ? MEMBERS : [name];
      await cluster.stop(victims, "SIGKILL");
      if (kill < KILLS) await served();
      await cluster.start(victims);
    }
    await served();
    await stop();
    assert.deepEqual(seen.wrong, []);
    assert(seen.leadMs < 6_000, `timestamps were ${seen.leadMs} ms ahead of the clock`);

    const taken = await run(PROGRAMS.rheactl, ["--pd", pd.join(), "timestamp", "--count", "3"]);
    const [start = 0n, end] = taken.out.split(" ").map(BigInt);
    assert(start > seen.highest && end === start + 3n, taken.out);
    const explained = await run(PROGRAMS.rheactl, ["timestamp", "445644800000000005"]);
    assert.equal(explained.out, "2023-11-14T22:13:20.000Z 5\n");
  });
});
