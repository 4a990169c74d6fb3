import assert from "node:assert/strict";
import { eventsOf } from "../testing/caller.js";
import { ALL, Rig } from "../testing/rig.js";

const LOCAL = { key: "k", serializable: true };

describe("a replica that was removed without hearing of it", () => {
  let rig: Rig;
  const forget = (isForgotten = true) => Object.assign(rig.peer(2), { isForgotten, isStalled: isForgotten }).goOn();
  const localValue = async () => (await rig.at(2).must("Range", LOCAL)).kvs?.[0]?.value;

  beforeEach(async () => {
    rig = await Rig.start();
    await rig.at(2).must("Put", { key: "k", value: "old" });
    assert.equal(await localValue(), "old");
  });

  it("gives nothing older than its store has written", async () => {
    forget();
    await rig.at(2).must("Put", { key: "k", value: "new" });
    assert.deepEqual([await localValue(), await localValue()], ["new", "new"]);
  });

  it("gives nothing older than its store has read", async () => {
    forget();
    await rig.at(1).must("Put", { key: "k", value: "new" });
    await rig.at(2).must("Range", { key: "k" });
    assert.equal(await localValue(), "new");
  });

  it("does not take itself for the last survivor", async () => {
    forget();
    await rig.at(1).must("Put", { key: "k" });
    await rig.time.advance(5_000);
    assert.equal((await rig.at(2).must("HashKV", {})).header?.revision, 3);
  });

  it("has its watchers go on elsewhere, and serves again if it catches up after all", async () => {
    const silent = await rig.at(2).watch(ALL);
    forget();
    await rig.at(1).must("Put", { key: "k" });
    await rig.time.advance(5_000);
    assert.equal(silent.status?.code, 14);
    const resumed = await rig.at(2).watch({ ...ALL, startRevision: 3 }, { requiresLeader: true });
    await rig.time.until("the event", () => eventsOf(resumed).length === 1);
    forget(false);
    await rig.time.advance(500);
    await rig.at(2).watch(ALL);
    assert.equal(rig.peer(2).replica.streams.size, 1);
  });
});
