import assert from "node:assert/strict";
import { EMPTY_BYTES } from "@rhea/common";
import { KeyspaceState, type Change } from "../state/keyspace-state.js";
import { contains } from "../state/span.js";
import { eventsOf } from "../testing/caller.js";
import { Rig, keysUpTo } from "../testing/test-cluster.js";
import { ChangeHistory } from "./change-history.js";

const SPAN = { start: "k", end: "k99", isSingle: false };

function emptyState(): KeyspaceState {
  const rows = { get: () => undefined, put: () => undefined, scan: () => assert.fail("no rows are read") };
  return new KeyspaceState(rows, () => undefined);
}

function countWalks({ index }: KeyspaceState): { walks: number } {
  const [counts, visitChanged] = [{ walks: 0 }, index.visitChanged.bind(index)];
  index.visitChanged = (...given) => (counts.walks++, visitChanged(...given));
  return counts;
}

describe("the history of an unsynced watcher", function () {
  this.timeout(60_000);

  it("has each change once, in bounded strides of one walk, whatever is applied meanwhile @slow", () => {
    const state = emptyState();
    const [expected, counts] = [[] as Change[], countWalks(state)];
    let trail: ChangeHistory | undefined;
    const write = (size: number): void => {
      for (let n = 0; n < size; n++) state.put(`k${(n * 7_919 + state.revision) % 70_001}`, EMPTY_BYTES, 0n, undefined);
      state.endRevision();
    };
    const endEntry = (): void => {
      const changes = state.takeChanges();
      for (const change of changes) if (contains(SPAN, change.key)) expected.push(change);
      trail?.follow(changes);
    };
    for (const size of [1, 1, 70_000, 1, ...Array<number>(30).fill(3_000), 1]) write(size);
    endEntry();

    let [seen, trails] = [0, 0];
    for (let from = 1, reads = 0; reads < 16; reads++) {
      // Each begins in the middle of an entry.
      write(2_000);
      if (trail?.covers(SPAN, from) !== true) [trail, trails] = [new ChangeHistory(state, SPAN, from), trails + 1];
      const work = trail.read(from);
      let step = work.next();
      for (const size of [1, reads === 8 ? 40_000 : 500, 1]) {
        write(size);
        endEntry();
      }
      while (step.done !== true) step = work.next();
      const { changes, to } = step.value;
      assert.ok(to === from || changes.length <= 3 * 32_768);
      assert.ok(changes.every(({ version }) => version === expected[seen++]?.version));
      from = to + 1;
    }
    assert.deepEqual([seen, counts.walks], [expected.length, trails]);
  });

  it("covers only its own span and revisions, no more than it may keep, and nothing after half a read @slow", () => {
    const state = emptyState();
    const entryOf = (size: number) => {
      for (const key of keysUpTo(size)) state.put(key, EMPTY_BYTES, 0n, undefined);
      state.endRevision();
      return state.takeChanges();
    };
    entryOf(1);
    const trail = new ChangeHistory(state, SPAN, 2);
    void Array.from(trail.read(2));
    for (const size of [5_000, 30_000, 1]) trail.follow(entryOf(size));
    assert.deepEqual(
      [1, 2, 3, 4, 5].filter((from) => trail.covers(SPAN, from)),
      [2, 3],
    );
    for (const other of [{ start: "j" }, { end: "l" }, { end: "k1" }])
      assert.ok(!trail.covers({ ...SPAN, ...other }, 2));
    assert.equal(trail.read(2).next().done, false);
    assert.ok(!trail.covers(SPAN, 2));
  });

  it("steps aside after each key that has many versions", () => {
    const state = emptyState();
    for (let count = 0; count < 300; count++) {
      for (const key of keysUpTo(100)) state.put(key, EMPTY_BYTES, 0n, undefined);
      state.endRevision();
    }
    const visitChanged = state.index.visitChanged.bind(state.index);
    let visits = 0;
    state.index.visitChanged = (span, from, visit) => visitChanged(span, from, (one) => (visits++, visit(one)));
    new ChangeHistory(state, SPAN, 1).read(1).next();
    assert.equal(visits, 1);
  });

  it("is forgotten when nobody is behind", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("Put", { key: "k" });
    const counts = countWalks(rig.peer(1).replica.state);
    for (const walks of [1, 2]) {
      await rig.at(1).watch({ key: "k", startRevision: 1 });
      await rig.time.advance(1_000);
      assert.equal(counts.walks, walks);
    }
  });

  for (const [whose, keyOf, mostWalks] of [
    ["the same range", () => "k", 5],
    ["different ranges", (n: number) => `j${n}`, 20],
  ] as const) {
    it(`brings watchers of ${whose} up to date while writes go on @slow`, async () => {
      const [rig, keys] = [await Rig.start(), keysUpTo(4_000)];
      await rig.at(1).fill(keys);
      const { state, streams } = rig.peer(2).replica;
      const [startRevision, counts] = [rig.peer(1).replica.state.revision + 1, countWalks(state)];
      const put = (n: number) => rig.at(1).must("Put", { key: keys[(n * 997) % keys.length] });
      for (let n = 0; n < 200; n++) await put(n);
      rig.tickMs = 0.5;
      const call = rig.at(2).open("Watch");
      for (let n = 0; n < 20; n++) call.send({ createRequest: { key: keyOf(n), rangeEnd: "l", startRevision } });
      for (let n = 0; n < 400; n++) await put(n);
      assert.deepEqual(
        [...streams].map(({ unsynced: behind }) => behind.size),
        [0],
      );
      assert.ok(counts.walks <= mostWalks, `${counts.walks} walks`);
      await rig.time.advance(3_000);
      assert.equal(eventsOf(call).length, 20 * 600);
    });
  }
});
