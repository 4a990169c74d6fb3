import assert from "node:assert/strict";
import { CommandKind } from "@rhea/proto";
import { encodeEntry } from "../format/entry.js";
import { REGION, bytes, open, put, refused, restart, settled, type Subject } from "../testing/test-engine.js";

const HOUR_MS = 3_600_000;
const PUT = { kind: CommandKind.CMD_PUT, key: bytes("k"), value: bytes("v") };

/** An entry of another leader. */
const entryAt = ({ region }: Subject, timestamp: number) =>
  encodeEntry({ timestamp, ...region.descriptor.epoch, commands: [] });

/**
 * Has the peer win an election, and write before it has applied what the last leader left. Gives the timestamp after
 * that.
 */
async function writeAtElection(subject: Subject, inheritedTimestamp: number): Promise<number> {
  const write = subject.region.execute(PUT);
  subject.raft.elect(REGION, [entryAt(subject, inheritedTimestamp)]);
  await settled(subject.env, write);
  return subject.internal.time.timestamp;
}

describe("region time never runs ahead of real time", () => {
  it("when the wall clock steps while a region's first entry is on its way", async () => {
    const subject = await open();
    const beganAt = subject.env.clock.wallMs();
    subject.raft.isCutOff = true;
    const first = subject.region.execute(PUT);
    await subject.env.time.advance(10);
    subject.env.time.wallOffsetMs += HOUR_MS;
    subject.raft.isCutOff = false;
    await Promise.all([first, put(subject, "k", "v")]);
    assert.equal(subject.internal.time.timestamp, beganAt + 10);
  });

  it("when a restarted leader has given no higher timestamp than before, and this peer counted on", async () => {
    const subject = await open();
    await put(subject, "k", "v");
    const { timestamp } = subject.internal.time;
    await subject.env.time.advance(5_000);
    subject.raft.elect(REGION, [entryAt(subject, timestamp)]);
    await subject.env.time.advance(10);
    await put(subject, "k", "v");
    assert.equal(subject.internal.time.timestamp, timestamp + 10);
  });

  it("when a new leader that counted on has not applied a restarted one's timestamp yet", async () => {
    const subject = await open();
    await put(subject, "k", "v");
    const { timestamp } = subject.internal.time;
    await subject.env.time.advance(5_000);
    assert.equal(await writeAtElection(subject, timestamp + 1), timestamp + 1);
  });

  it("when a new leader has not applied the region's first timestamp yet, and its wall clock is ahead", async () => {
    const subject = await open();
    const first = subject.env.clock.wallMs() - HOUR_MS;
    assert.equal(await writeAtElection(subject, first), first);
  });

  it("and goes on from the last timestamp after a restart", async () => {
    const before = await open();
    await put(before, "k", "v");
    const { timestamp } = before.internal.time;
    before.env.time.wallOffsetMs += HOUR_MS;
    const subject = await restart(before);
    await subject.env.time.advance(10);
    await put(subject, "k", "v");
    assert.equal(subject.internal.time.timestamp, timestamp + 10);
  });
});

describe("commands that wait for a new leader to catch up", () => {
  async function hold() {
    const subject = await open();
    subject.raft.isCutOff = true;
    subject.raft.elect(REGION);
    const write = subject.region.execute(PUT);
    write.catch(() => undefined);
    await subject.env.time.advance(250);
    return { ...subject, write };
  }

  for (const isTold of [true, false])
    it(`are refused, certainly not applied, if it is deposed ${isTold ? "and told so" : "without a word"}`, async () => {
      const { env, raft, write } = await hold();
      raft.setLeader(REGION, false, isTold);
      const error = await refused(env.time.finish(write, 200), "NOT_LEADER");
      assert.notEqual(error.details.maybeApplied, true);
    });

  it("do not go into the log under an epoch that they were not checked for", async () => {
    const { env, region, internal, write } = await hold();
    internal.overrideDescriptor({ ...region.descriptor, epoch: { ...region.descriptor.epoch, confVer: 9 } });
    region.execute(PUT).catch(() => undefined);
    await refused(env.time.finish(write, 200), "PROPOSAL_DROPPED");
  });
});
