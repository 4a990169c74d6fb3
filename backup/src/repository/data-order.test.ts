import assert from "node:assert/strict";
import { TIMESTAMP_LIMITS } from "@rhea/proto";
import type { ChainWriter } from "../agent/chain-writer.js";
import { memoryScratch } from "../restore/scratch.js";
import { openSource } from "../restore/source.js";
import { archiveFixture } from "../testing/archive-fixture.js";
import { archivedRows } from "../testing/model-cluster.js";
import { listChains } from "./catalog.js";
import { pointId } from "./names.js";
import { resolvePoint } from "./resolve.js";
import { applyRetention } from "./retention.js";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** Dates points by the agent's clock alone, as release 0.2.0 did. PD's clock is right. */
function misdatedArchive() {
  const fixture = archiveFixture();
  const { time, cluster, repository, trueMs, setClockError } = fixture;
  // The highest revision is in a region that no test writes to.
  cluster.regions[1]!.revision = 1_000;
  const metadata = () => {
    const timestamp = String(BigInt(trueMs()) << BigInt(TIMESTAMP_LIMITS.logicalBits));
    return { timeMs: time.clock.wallMs(), featureLevel: 12, config: {}, timestamp };
  };
  const first = fixture.newWriter({ metadata });
  const write = (value: string, offsetMs = 0, writer: ChainWriter = first) => {
    setClockError(offsetMs);
    cluster.write("a", value);
    return fixture.point(writer);
  };
  const valueAt = async (atMs?: number) => (await archivedRows(repository, { atMs }))["a"];
  return { ...fixture, metadata, write, valueAt };
}

describe("points that a wrong clock has dated", () => {
  it("are passed over for newer data, with a warning, and give a restore no old rights", async () => {
    const { repository, store, write } = misdatedArchive();
    await write("before");
    await write("ahead", DAY_MS);
    await write("further ahead", 2 * DAY_MS);
    const selector = { id: pointId((await write("furthest ahead", 3 * DAY_MS)).entry) };
    const newest = pointId((await write("after")).entry);
    const { id, warnings } = await resolvePoint(repository);
    assert.equal(id, newest);
    assert.match(warnings.join(), /later date but older data/);
    const source = await openSource(
      { repository, scratch: memoryScratch(), startPhase: () => () => undefined },
      { selector, scope: { kind: "cluster" }, onConflict: "refuse" },
      await resolvePoint(repository, selector),
      await listChains(store),
    );
    assert.equal(source.newest.point.id, newest);
  });

  it("do not confirm a second step of the clock, which would expire the history", async () => {
    const { repository, time, write, newWriter, metadata } = misdatedArchive();
    await write("first step", 365 * DAY_MS);
    for (let day = 0; day < 4; day++) {
      await write(`day ${day}`, 0, newWriter({ metadata }));
      await time.advance(DAY_MS);
    }
    const { timeMs, entry } = await write("second step", 365 * DAY_MS, newWriter({ metadata }));
    const { deleted } = await applyRetention(repository, {
      clusterId: 7,
      nowMs: timeMs,
      steadyMs: 0,
      retentionMs: 30 * DAY_MS,
      activeChains: [entry.chain],
      ownSegments: new Set(),
      isVerified: true,
    });
    assert.equal(deleted, 0);
  });

  it("are not used for their date once it has come", async () => {
    const { time, write, valueAt } = misdatedArchive();
    const { timeMs } = await write("ahead", DAY_MS);
    await time.advance(DAY_MS - 70_000);
    await write("right");
    await time.advance(70_000);
    await write("later");
    assert.equal(await valueAt(timeMs), "right");
  });

  it("are found by PD's time in a chain whose dates stayed ahead", async () => {
    const { repository, write, valueAt, trueMs } = misdatedArchive();
    await write("before");
    const times: number[] = [];
    for (let i = 0; i < 6; i++) {
      await write(String(i), 2 * HOUR_MS - i * 5_000);
      times.push(trueMs());
    }
    assert.deepEqual(await Promise.all(times.map(valueAt)), ["before", "0", "1", "2", "3", "4"]);
    assert.match((await resolvePoint(repository, { atMs: times[3] })).warnings.join(), /ahead of PD's clock/);
  });

  it("are the newest if they are dated in the past, but serve no earlier time, and do not expire", async () => {
    const { repository, write, valueAt, trueMs } = misdatedArchive();
    const { timeMs } = await write("before");
    await write("behind", -30 * DAY_MS);
    const options = { clusterId: 7, nowMs: trueMs() + 2 * DAY_MS, retentionMs: DAY_MS, steadyMs: Infinity };
    await applyRetention(repository, { ...options, activeChains: [], ownSegments: new Set(), isVerified: true });
    assert.deepEqual([await valueAt(), await valueAt(timeMs)], ["behind", "before"]);
  });

  it("do not hide the cluster that was restored from them", async () => {
    const { cluster, write, valueAt } = misdatedArchive();
    cluster.restoredFrom = pointId((await write("ahead", DAY_MS)).entry);
    cluster.clusterId = 8;
    await write("restored");
    assert.equal(await valueAt(), "restored");
  });

  it("are not suspected because an agent could not reach PD", async () => {
    const { time, repository, metadata, newWriter, write, valueAt } = misdatedArchive();
    const stale = metadata();
    const cutOff = newWriter({ metadata: () => stale });
    await write("first", 0, cutOff);
    const { timeMs } = await write("by another agent");
    await time.advance(HOUR_MS);
    await write("last", 0, cutOff);
    assert.deepEqual([await valueAt(), await valueAt(timeMs - 1)], ["last", "first"]);
    for (const atMs of [undefined, timeMs - 1])
      assert.deepEqual((await resolvePoint(repository, { atMs })).warnings, []);
  });
});
