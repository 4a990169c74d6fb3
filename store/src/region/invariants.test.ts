import assert from "node:assert/strict";
import type { RegionDescriptor } from "../format/descriptor.js";
import { REGION, bytes, open, put, restart, sendSnapshot, settled, type Subject } from "../testing/test-engine.js";
import { checkSameKeys } from "./invariants.js";
import type { ReplicatedState } from "./replicated-state.js";

const violation = (message: RegExp) => ({ name: "InvariantError", message });
const split = ({ env, region }: Subject, key: string, childId: number) =>
  settled(env, region.split(bytes(key), childId, [childId + 1]));

describe("the invariants of a replica", () => {
  const withEpoch = (confVer: number, version: number) => (state: ReplicatedState) =>
    state.setDescriptor({ ...state.descriptor, epoch: { confVer, version } });
  for (const [what, change, message] of [
    ["a lower revision", (state: ReplicatedState) => state.revision--, /revision 1 would become 0/],
    ["a lower confVer", withEpoch(0, 2), /region 10 \(1,1\) would become region 10 \(0,2\)/],
    ["a lower version", withEpoch(2, 0), /would become region 10 \(2,0\)/],
    [
      "another range at the same version",
      (state: ReplicatedState) => state.setDescriptor({ ...state.descriptor, end: "m" }),
      /with another range/,
    ],
  ] as const)
    it(`refuse ${what}`, async () => {
      const subject = await open();
      await put(subject, "a", "1");
      const region = subject.internal;
      const before = region.stored();
      const entry = { index: region.appliedIndex + 1, term: region.appliedTerm };
      assert.throws(() => region.advance(entry, change), violation(message));
      assert.deepEqual(region.stored(), before);
    });

  it("refuse an entry of an earlier term", async () => {
    const { internal: region } = await open();
    const entry = { index: region.appliedIndex + 1, term: region.appliedTerm - 1 };
    assert.throws(() => region.advance(entry, () => assert.fail("it ran")), violation(/of term .* after applied/));
  });

  it("refuse a snapshot from before the applied index, and keep the rows", async () => {
    const [source, subject] = [await open(), await open()];
    await put(subject, "a", "1");
    const install = await sendSnapshot(source.internal, subject);
    await assert.rejects(settled(subject.env, install(subject.internal)), violation(/snapshot at \d+ after applied/));
    assert.equal((await restart(subject)).internal.revision, 1);
  });

  it("refuse a snapshot of an earlier epoch", async () => {
    const [source, subject] = [await open(), await open()];
    const { descriptor } = subject.internal;
    subject.internal.overrideDescriptor({ ...descriptor, epoch: { confVer: 1, version: 9 } });
    const install = await sendSnapshot(source.internal, subject);
    await assert.rejects(settled(subject.env, install(subject.internal)), violation(/\(1,9\) would become/));
  });

  it("stop a replica that would split off the keys of another, and leave that one running", async () => {
    const subject = await open();
    await split(subject, "m", 20);
    subject.internal.overrideDescriptor({ ...subject.internal.descriptor, end: "" });
    await assert.rejects(split(subject, "g", 30), { message: /region 10 \(1,2\) overlaps region 20 \(1,2\)/ });
    assert.deepEqual(
      subject.engine.faults().map(({ regionId }) => regionId),
      [REGION],
    );
    assert.equal(subject.engine.region(30), undefined);
  });

  /** Regions over ranges such as "a-m". */
  const regionsOf = (ranges: string) =>
    ranges.split(" ").map((range, regionId): RegionDescriptor => {
      const [start = "", end = ""] = range.split("-");
      return { regionId, start, end, epoch: { confVer: 1, version: 1 }, peers: [] };
    });
  const check = (ranges: string) => {
    const [whole = assert.fail(), ...parts] = regionsOf(ranges);
    checkSameKeys(whole, parts);
  };

  it("accept parts that cover the keys once, in any order", () => {
    for (const ranges of ["- -m m-", "a-z m-z a-g g-m"]) check(ranges);
  });

  for (const [what, ranges] of Object.entries({
    "a gap": "a-z a-g m-z",
    "an overlap": "a-z a-m g-z",
    "a lost start": "a-z b-m m-z",
    "a further end": "a-z a-m m-",
    "an empty part": "a-z a-z z-z",
    "all keys twice": "- - -",
  }))
    it(`refuse a split or merge with ${what}`, () => assert.throws(() => check(ranges), violation(/same keys/)));
});
