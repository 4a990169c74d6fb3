/** A real store forgets clients that have gone quiet. Runs the built programs. */
import assert from "node:assert/strict";
import { connect } from "@rhea/client/env-node";
import { nodeClock } from "@rhea/common/env-node";
import { folderPerSuite, closersPerTest } from "@rhea/testkit";
import { startLoneStore } from "./harness/members.js";
import { killAll, until } from "./harness/process.js";

describe("a store with --sessions.idle-ms", function () {
  this.timeout(120_000);
  const folder = folderPerSuite();
  const closers = closersPerTest();
  after(killAll);

  it("forgets an idle client, which can write again, and keeps one whose writes may still be repeated", async () => {
    const flags = ["--sessions.idle-ms", "1000"];
    const { kv, address, status } = await startLoneStore(folder("store"), folder("fake-pd.json"), ...flags);
    closers.keep(kv);
    // By their time of issue, its writes stay young for an hour.
    const clock = { ...nodeClock, wallMs: () => nodeClock.wallMs() + 3_600_000 };
    const ahead = closers.keep(await connect({ stores: [address] }, { clock }));
    const sessions = async () => {
      const regions = (await (await fetch(`http://${status}/debug/regions`)).json()) as { sessions: number }[];
      return regions[0]?.sessions;
    };
    await ahead.merge("a", "1");
    await kv.merge("a", "2");
    await until("one of the two sessions is gone", async () => (await sessions()) === 1, 60_000);
    await kv.merge("a", "3");
    assert.equal(String(await kv.get("a")), "1,2,3");
  });
});
