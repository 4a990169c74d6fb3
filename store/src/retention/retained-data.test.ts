import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { fromLatin1, type KeyRange } from "@rhea/common";
import { Command } from "@rhea/proto";
import { nodeDisk } from "@rhea/common/env-node";
import { folderPerTest } from "@rhea/testkit";
import { DiskReservations } from "../base/disk-reservations.js";
import { freezeEachStep, keptRows, over } from "../env-node/testing/crash-states.js";
import { encodeEnvelope } from "../format/value-envelope.js";
import { RegionSessions } from "../sessions/region-sessions.js";
import { createFakeKv, openOverlay, type FakeKv } from "../testing/fake-kv.js";
import { createVirtualEnv, type VirtualEnv } from "../testing/virtual-env.js";
import type { StoredRegion } from "../region/replicated-state.js";
import { RetainedData } from "./retained-data.js";
import { KeySample } from "../overlay/key-sample.js";
import { PendingClears } from "./pending-clears.js";

const KEEP_MS = 600_000;
const peers = [{ peerId: 11, storeId: 1, role: 0 as const }];
const region: StoredRegion = {
  record: {
    descriptor: { regionId: 10, start: "b", end: "m", epoch: { confVer: 3, version: 2 }, peers },
    peerId: 11,
    confState: { voters: [11], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
    logStarted: true,
    awaitingSnapshot: false,
  },
  applied: { index: 9, term: 6, revision: 4, timestamp: 5, approximateSize: 70, approximateKeys: 3 },
  sessions: new RegionSessions(),
};
region.sessions.record(
  Command.decode(Command.encode({ clientId: Buffer.alloc(16, 7), seq: 1, lowestOutstanding: 1, issuedAt: 1 }).finish()),
  Buffer.from("result"),
  { featureLevel: 12, user: 0 },
  0,
);

const envelope = (key: string, value: string): string => encodeEnvelope(key, fromLatin1(value), 1).toString("latin1");
/** The range's rows, and neighbours that belong to others. */
const ROWS = {
  da: envelope("da", "other"),
  db: envelope("db", "1"),
  dc: envelope("dc", "2"),
  dz: envelope("dz", "other"),
};
const RETAINED = ["b=1", "c=2"];

describe("retained data", () => {
  const inFolder = folderPerTest();

  interface Subject {
    readonly env: VirtualEnv;
    readonly kv: FakeKv;
    readonly kept: RetainedData;
    readonly clears: PendingClears;
    isHeldElsewhere: boolean;
    /** Others answer only after this. */
    answer?: Promise<void>;
    asked: number;
  }

  async function open(
    kv: FakeKv,
    env = createVirtualEnv({ disk: nodeDisk }),
    directory = inFolder("kept"),
  ): Promise<Subject> {
    const onFailed = (error: Error): void => assert.ifError(error);
    const overlay = await openOverlay(kv);
    const keptIn = (range: KeyRange): KeyRange[] => subject.kept.inEngine(range);
    const clears = new PendingClears({
      kv,
      overlay,
      sample: new KeySample(overlay),
      owned: () => [],
      retained: keptIn,
      logger: env.logger,
      onFailed,
    });
    const subject: Subject = {
      env,
      kv,
      clears,
      isHeldElsewhere: true,
      asked: 0,
      kept: new RetainedData({
        env,
        kv,
        overlay,
        clears,
        directory,
        keepMs: KEEP_MS,
        onFailed,
        diskReservations: new DiskReservations(env.disk),
        reserveBytes: 1_000,
        isHeldElsewhere: async () => {
          subject.asked++;
          await subject.answer;
          return subject.isHeldElsewhere;
        },
      }),
    };
    await clears.load();
    await subject.kept.load();
    clears.start();
    return subject;
  }

  /** A store that has just begun to keep the region's rows. */
  async function keeping(): Promise<Subject> {
    const subject = await open(createFakeKv(ROWS));
    subject.kept.retain(region, "it was removed");
    return subject;
  }

  async function pass(subject: Subject, ms: number, isShort = false): Promise<void> {
    await subject.env.time.advance(ms);
    subject.kept.tick(isShort);
    for (let i = 0; i < 10; i++) await over(subject.env, nodeDisk.stat(inFolder()));
  }

  async function userKeys(kv: FakeKv): Promise<string> {
    return (await kv.iterate({ start: "d", end: "t" }).next(100)).map(({ key }) => key).join();
  }

  it("stay for their time, which no start and no wall clock shortens, and go when a quorum elsewhere holds them", async () => {
    const first = await keeping();
    await pass(first, KEEP_MS - 100_000);
    assert.equal(first.kept.list()[0]?.leftMs, 100_000);
    await over(first.env, first.kept.close());
    const second = await open(first.kv, first.env);
    // The process did not run meanwhile, or a clock jumped.
    await second.env.time.advance(0);
    assert.ok((second.kept.list()[0]?.leftMs ?? 0) >= 100_000);
    await pass(second, 99_000);
    assert.deepEqual(await keptRows(second.kept, 1), RETAINED);
    assert.equal(second.asked, 0);
    await pass(second, 1_000);
    assert.deepEqual(second.kept.list(), []);
    assert.equal(await userKeys(second.kv), "da,dz");
    assert.deepEqual(await second.kv.iterate({ start: "Lk", end: "Lm" }).next(9), []);
    assert.deepEqual(await second.kv.iterate({ start: "Lt", end: "Lu" }).next(9), []);
  });

  it("stay beyond their time as long as no quorum elsewhere holds them, and where the disk is short of space too", async () => {
    const subject = await keeping();
    subject.isHeldElsewhere = false;
    await pass(subject, KEEP_MS, true);
    assert.equal(subject.kept.list()[0]?.isUnproven, true);
    await pass(subject, 1_000);
    assert.equal(subject.asked, 1, "it does not ask every second");
    subject.isHeldElsewhere = true;
    await pass(subject, 20_000);
    assert.deepEqual(subject.kept.list(), []);
  });

  it("go early when the disk needs their space, but not those that somebody wants to keep", async () => {
    const subject = await open(createFakeKv(ROWS));
    const elsewhere = {
      ...region,
      record: { ...region.record, descriptor: { ...region.record.descriptor, start: "x", end: "y" } },
    };
    subject.kept.retain(region, "it was removed");
    subject.kept.retain(elsewhere, "it was removed");
    await over(subject.env, subject.kept.retainFor(2, null));
    await pass(subject, 1_000, true);
    await pass(subject, 1_000, true);
    assert.deepEqual(
      subject.kept.list().map(({ id, leftMs }) => [id, leftMs]),
      [[2, null]],
    );
    await over(subject.env, subject.kept.drop(2));
    await assert.rejects(subject.kept.drop(2), { code: "NOT_FOUND" });
  });

  it("go early only once the space of those before them is reclaimed", async () => {
    const requests: string[] = [];
    const reclaimer = {
      request: ({ start }: { start: string }) => void requests.push(start),
      usage: () => ({ hasRequests: requests.length > 0 }),
    };
    const subject = await open(Object.assign(createFakeKv(ROWS), { reclaimer }));
    const descriptor = { ...region.record.descriptor, start: "x", end: "y" };
    subject.kept.retain(region, "it was removed");
    subject.kept.retain({ ...region, record: { ...region.record, descriptor } }, "it was removed");
    for (let second = 0; second < 3; second++) await pass(subject, 1_000, true);
    assert.deepEqual(
      [subject.kept.list().length, requests.splice(0)],
      [1, ["db", "eb", "hb", "kb", "pb", "sb", "tb", "vb", "xb"]],
    );
    await pass(subject, 1_000, true);
    assert.deepEqual(subject.kept.list(), []);
  });

  it("go to files when their range is needed, where they last for the rest of their time", async () => {
    const subject = await keeping();
    await over(subject.env, subject.kept.evacuateRange({ start: "m", end: "" }));
    assert.equal(subject.kept.list()[0]?.place, "engine", "the range beside it was needed");
    await over(subject.env, subject.kept.evacuateRange({ start: "c", end: "d" }));
    assert.equal(await userKeys(subject.kv), "da,dz");
    const restarted = await open(subject.kv, subject.env);
    assert.deepEqual(await over(restarted.env, keptRows(restarted.kept, 1)), RETAINED);
    await pass(restarted, KEEP_MS);
    await over(restarted.env, restarted.kept.close());
    assert.deepEqual(restarted.kept.list(), []);
    assert.deepEqual(readdirSync(inFolder("kept")), []);
  });

  it("go to files however large they are thought to be: followers count each overwrite as new", async () => {
    const subject = await open(createFakeKv(ROWS));
    subject.kept.retain({ ...region, applied: { ...region.applied, approximateSize: 2 ** 60 } }, "it was removed");
    subject.isHeldElsewhere = false;
    await over(subject.env, subject.kept.evacuateRange({ start: "c", end: "d" }));
    assert.deepEqual(await over(subject.env, keptRows(subject.kept, 1)), RETAINED);
  });

  it("are cleared, not written to files, where the disk is short of space and others hold them", async () => {
    const subject = await keeping();
    subject.isHeldElsewhere = false;
    await pass(subject, 1_000, true);
    subject.isHeldElsewhere = true;
    await over(subject.env, subject.kept.evacuateRange({ start: "", end: "" }));
    assert.deepEqual(
      [subject.kept.list(), await userKeys(subject.kv), existsSync(inFolder("kept"))],
      [[], "da,dz", false],
    );
  });

  it("are written to files once, though two ask for the range and one of them late", async () => {
    const subject = await keeping();
    subject.isHeldElsewhere = false;
    await pass(subject, 1_000, true);
    let answer: () => void = () => undefined;
    subject.answer = new Promise((resolve) => (answer = resolve));
    const late = subject.kept.evacuateRange({ start: "b", end: "m" });
    delete subject.answer;
    await over(subject.env, subject.kept.evacuateRange({ start: "b", end: "m" }));
    answer();
    await over(subject.env, late);
    assert.deepEqual(await over(subject.env, keptRows(subject.kept, 1)), RETAINED);
  });

  it("are not taken away by a clear of their range that was not theirs", async () => {
    const subject = await keeping();
    subject.clears.add({ start: "a", end: "d" });
    await over(subject.env, subject.clears.finish({ start: "", end: "" }));
    assert.deepEqual(await over(subject.env, keptRows(subject.kept, 1)), RETAINED);
    assert.equal(await userKeys(subject.kv), "db,dc,dz");
  });

  it("stay when somebody asks for that in time, and say so when it is too late", async () => {
    const subject = await keeping();
    const { kv } = subject;
    const clearRange = kv.clearRange.bind(kv);
    let wish: Promise<string> | undefined;
    kv.clearRange = async (start, end) => {
      wish ??= subject.kept.retainFor(1, null).then(
        () => "kept",
        () => "gone",
      );
      await clearRange(start, end);
      await wish;
    };
    await pass(subject, KEEP_MS);
    await over(subject.env, subject.kept.close());
    assert.ok(wish);
    assert.equal(await wish, subject.kept.list().length === 1 ? "kept" : "gone");
  });

  it("stay when somebody asks for that while a new peer needs the range and the others are asked", async () => {
    const subject = await keeping();
    subject.isHeldElsewhere = false;
    await pass(subject, 1_000, true);
    subject.isHeldElsewhere = true;
    let answer: () => void = () => undefined;
    subject.answer = new Promise((resolve) => (answer = resolve));
    const vacated = subject.kept.evacuateRange({ start: "", end: "" });
    await over(subject.env, subject.kept.retainFor(1, null));
    answer();
    await over(subject.env, vacated);
    assert.deepEqual(await over(subject.env, keptRows(subject.kept, 1)), RETAINED);
  });

  for (const [why, disk] of [
    ["would fill the disk", { space: async () => ({ freeBytes: 900, totalBytes: 10_000 }) }],
    ["does not fit", { syncDir: async () => Promise.reject(new Error("ENOSPC: no space left on device")) }],
  ] as const) {
    it(`stay under their keys, and leave no files behind, where a copy of them ${why}`, async () => {
      const subject = await open(createFakeKv(ROWS), createVirtualEnv({ disk: { ...nodeDisk, ...disk } }));
      subject.kept.retain(region, "it was removed");
      subject.isHeldElsewhere = false;
      await assert.rejects(over(subject.env, subject.kept.evacuateRange({ start: "", end: "" })));
      assert.deepEqual(await over(subject.env, keptRows(subject.kept, 1)), RETAINED);
      assert.deepEqual(existsSync(inFolder("kept")) ? readdirSync(inFolder("kept")) : [], []);
    });
  }

  it("are read in slices that fit into a message, however many rows the engine gives at a time", async () => {
    const value = "v".repeat(1 << 20);
    const keys = Array.from({ length: 20 }, (_, i) => `dc${String.fromCharCode(97 + i)}`);
    const subject = await open(createFakeKv(Object.fromEntries(keys.map((key) => [key, envelope(key, value)]))));
    subject.kept.retain(region, "it was removed");
    let read = 0;
    for await (const rows of subject.kept.rows(1)) {
      read += rows.length;
      assert.ok(rows.length <= 4, String(rows.length));
    }
    assert.equal(read, keys.length);
  });

  it("are whole after a crash at any step on their way into files, and the freed range is empty", async () => {
    const subject = await keeping();
    const { kv } = subject;
    subject.kept.tick(false);
    const states = freezeEachStep(kv, inFolder("kept"));
    await over(subject.env, subject.kept.evacuateRange({ start: "a", end: "z" }));
    assert.ok(states.length >= 6, String(states.length));
    for (const [step, state] of states.entries()) {
      const crashed = await over(subject.env, open(state.kv, createVirtualEnv({ disk: nodeDisk }), state.directory));
      assert.deepEqual(await over(crashed.env, keptRows(crashed.kept, 1)), RETAINED, `step ${step}`);
      await over(crashed.env, crashed.kept.evacuateRange({ start: "b", end: "m" }));
      assert.equal(await userKeys(state.kv), "da,dz", `step ${step}`);
      assert.deepEqual(await over(crashed.env, keptRows(crashed.kept, 1)), RETAINED, `step ${step}, freed`);
    }
  });
});
