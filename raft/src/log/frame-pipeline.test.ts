import assert from "node:assert/strict";
import { settle } from "@rhea/testkit";
import { created, entries, newTestLog, segmentsOf } from "./testing/test-log.js";

/** Holds fsyncs back until they are let go, one by one. */
class Gate {
  readonly held: { release(): void; fail(error: Error): void }[] = [];

  wait(): Promise<void> {
    return new Promise((resolve, reject) => this.held.push({ release: resolve, fail: reject }));
  }
}

/** A log with group 7, whose fsyncs wait at a gate from now on. */
async function gatedLog() {
  const { disk, log, failures } = await newTestLog();
  await log.append([created(7)]);
  const gate = new Gate();
  disk.intercept = (call) => (call === "datasync" ? gate.wait() : undefined);
  const finished: number[] = [];
  const append = (index: number, bytes?: number): Promise<void> =>
    log.append([entries(7, index, index, 1, bytes)]).then(() => void finished.push(index));
  return { disk, log, failures, gate, finished, append };
}

describe("FramePipeline", () => {
  it("gathers the appends of one callback in one frame", async () => {
    const { log, gate, append } = await gatedLog();
    const before = log.stats().syncs;
    const all = [append(1), append(2), append(3)];
    await settle();
    assert.equal(gate.held.length, 1);
    gate.held[0]?.release();
    await Promise.all(all);
    assert.equal(log.stats().syncs, before + 1);
  });

  it("covers all that was appended during one sync with the next", async () => {
    const { gate, append, finished } = await gatedLog();
    for (const index of [1, 2, 3, 4]) {
      void append(index);
      await settle();
    }
    for (const expected of [[1], [1, 2, 3, 4]]) {
      gate.held.at(-1)?.release();
      await settle();
      assert.deepEqual(finished, expected);
    }
  });

  it("writes one full frame ahead, and syncs one at a time", async () => {
    const { disk, gate, append, finished } = await gatedLog();
    let written = 0;
    disk.intercept = (call, path) => {
      if (call === "write" && path.endsWith(".wal")) written++;
      return call === "datasync" ? gate.wait() : undefined;
    };
    const all: Promise<void>[] = [];
    for (let index = 1; index <= 10; index++) {
      all.push(append(index, 200_000));
      await settle();
    }
    for (const frames of [2, 2, 3]) {
      assert.equal(written, frames);
      const syncs = gate.held.length;
      gate.held.at(-1)?.release();
      await settle();
      assert.equal(gate.held.length, Math.min(syncs + 1, 3));
    }
    await Promise.all(all);
    assert.deepEqual(finished, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
  });

  it("counts nothing as durable when the kernel tells an error to one sync only, and that one ends last", async () => {
    const { gate, append, finished, failures } = await gatedLog();
    const all = [append(1)];
    await settle();
    all.push(append(2, 1 << 20), append(3));
    await settle();
    const [told, ...untold] = gate.held.toReversed();
    for (const sync of untold) sync.release();
    await settle();
    told?.fail(new Error("EIO"));
    for (const done of all) await assert.rejects(done, { code: "DISK_FAILED" });
    assert.deepEqual(finished, []);
    assert.equal(failures.length, 1);
  });

  it("resolves an empty append when everything before it is durable", async () => {
    const { log, gate, append, finished } = await gatedLog();
    void append(1);
    await settle();
    const barrier = log.append([]).then(() => finished.push(-1));
    await settle();
    assert.deepEqual(finished, []);
    gate.held[0]?.release();
    await barrier;
    assert.deepEqual(finished, [1, -1]);
    await log.append([]);
  });

  it("tells how long the oldest append has waited", async () => {
    let now = 10;
    const { disk, log } = await newTestLog({ clock: { monotonicMs: () => now, wallMs: () => 0 } });
    const gate = new Gate();
    disk.intercept = (call) => (call === "datasync" ? gate.wait() : undefined);
    const done = log.append([created(7)]);
    await settle();
    now = 250;
    assert.equal(log.stats().oldestPendingMs, 240);
    gate.held[0]?.release();
    await done;
    assert.equal(log.stats().oldestPendingMs, 0);
    assert.equal(log.stats().syncSeconds, 0.24);
  });

  for (const failing of ["write", "datasync"] as const) {
    it(`stops permanently at the first failed ${failing}`, async () => {
      const { disk, log, failures, append, finished } = await gatedLog();
      disk.intercept = (call) => {
        if (call === failing) throw new Error("EIO: bad sector");
      };
      const refused = { code: "DISK_FAILED", message: /frame \d+ to .*\.wal at offset \d+ failed \(EIO: bad sector\)/ };
      const [one, two] = [append(1), append(2)];
      await assert.rejects(one, refused);
      await assert.rejects(two, refused);
      assert.equal(failures.length, 1);
      disk.intercept = undefined;
      await assert.rejects(append(3), refused);
      await assert.rejects(log.append([]), refused);
      assert.equal(failures.length, 1);
      assert.deepEqual(finished, []);
      await log.close();
      assert.equal(disk.openFiles, 0);
    });
  }

  it("makes a new segment only when every frame of the old one is durable", async () => {
    const { disk, log } = await newTestLog({ segmentBytes: 300 });
    const gate = new Gate();
    disk.intercept = (call) => (call === "datasync" ? gate.wait() : undefined);
    const first = log.append([created(7), entries(7, 1, 1, 1, 400)]);
    await settle();
    const second = log.append([entries(7, 2, 2)]);
    await settle();
    assert.equal(segmentsOf(disk).length, 1);
    gate.held[0]?.release();
    await first;
    await settle();
    assert.equal(segmentsOf(disk).length, 2);
    // The head, the durable mark, the frame.
    for (const i of [1, 2, 3]) {
      assert.equal(gate.held.length, i + 1);
      gate.held[i]?.release();
      await settle();
    }
    await second;
    assert.deepEqual(disk.journal.slice(-1), ["syncDir wal"]);
  });
});
