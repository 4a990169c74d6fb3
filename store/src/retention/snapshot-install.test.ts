import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Disk } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import type { SavedSnapshot, SnapshotFiles } from "@rhea/raft";
import { folderPerTest } from "@rhea/testkit";
import { freezeEachStep, keptRows, over } from "../env-node/testing/crash-states.js";
import type { Region } from "../region/region.js";
import { loadSnapshot } from "../region/snapshot-load.js";
import { saveSnapshot } from "../region/snapshot-save.js";
import { REGION, bytes, leave, open, put, settled, tell, type Subject } from "../testing/test-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";

const CHILD = 20;

describe("a snapshot that is installed over older data", () => {
  const inFolder = folderPerTest();

  /** The real disk, with the store's relative paths below `directory`. */
  function diskAt(directory: string): Disk {
    mkdirSync(directory, { recursive: true });
    const at = (path: string): string => (path.startsWith("/") ? path : join(directory, path));
    return {
      ...nodeDisk,
      open: (path, options) => nodeDisk.open(at(path), options),
      stat: (path) => nodeDisk.stat(at(path)),
      list: (path) => nodeDisk.list(at(path)),
      mkdir: (path) => nodeDisk.mkdir(at(path)),
      remove: (path) => nodeDisk.remove(at(path)),
      removeTree: (path) => nodeDisk.removeTree(at(path)),
      syncDir: (path) => nodeDisk.syncDir(at(path)),
      space: async () => ({ freeBytes: 2 ** 40, totalBytes: 2 ** 40 }),
    };
  }

  /** Splits at "m"; the right half is region 20. */
  async function openSplit(directory: string, value: string): Promise<Subject> {
    const env = createVirtualEnv({ disk: diskAt(inFolder(directory)) });
    const subject = await open({ env });
    await put(subject, "x", value);
    await put(subject, "a", "1");
    await settled(env, subject.region.split(bytes("m"), CHILD, [21]));
    return subject;
  }

  /** Saves a region of a store that has split and has a newer value. */
  async function saveNewer(regionId: number): Promise<SavedSnapshot> {
    const { env, engine } = await openSplit("source", "new");
    mkdirSync(inFolder("sent"));
    return over(env, saveSnapshot(engine.internal(regionId) as Region, inFolder("sent")));
  }

  async function land(subject: Subject, saved: SavedSnapshot, regionId = CHILD): Promise<void> {
    const files = { directory: inFolder("sent") } as SnapshotFiles;
    await over(subject.env, loadSnapshot(subject.engine.internal(regionId) as Region, files, saved));
  }

  it("keeps its peer from the leadership until it is installed", async () => {
    const [subject, saved] = [await openSplit("target", "old"), await saveNewer(CHILD)];
    const changes: [boolean, string][] = [];
    const value = () => String(subject.engine.region(CHILD)?.getLocal(bytes("x")));
    subject.engine.internal(CHILD)!.requireNode().setLoading = (isLoading) => void changes.push([isLoading, value()]);
    await land(subject, saved);
    assert.deepEqual(
      [changes[0], changes.find(([isLoading]) => !isLoading)],
      [
        [true, "old"],
        [false, "new"],
      ],
    );
  });

  async function check(subject: Subject, step: string): Promise<void> {
    const { retained: kept } = subject.engine;
    const found: string[] = [];
    for (const { id } of kept.list()) found.push(...(await over(subject.env, keptRows(kept, id))));
    assert.deepEqual(found, ["x=old"], step);
  }

  it("leaves what is kept of a former replica whole after a crash at any step, and is installed all the same @slow", async () => {
    const saved = await saveNewer(CHILD);
    const subject = await openSplit("subject", "old");
    const { kv, raft } = subject;
    await leave(subject, CHILD);
    await check(subject, "kept");

    const states = freezeEachStep(kv, inFolder("subject"));
    tell(subject, CHILD, 23, "m");
    await land(subject, saved);
    await check(subject, "landed");
    assert.ok(states.length > 8, String(states.length));

    raft.installing = CHILD;
    for (const [step, state] of states.entries()) {
      const name = `step ${step}`;
      const restarted = await over(
        subject.env,
        open({ kv: state.kv, env: createVirtualEnv({ disk: diskAt(state.directory) }), raft }),
      );
      await check(restarted, name);
      await land(restarted, saved);
      await check(restarted, `${name}, landed`);
      const value = await settled(restarted.env, Promise.resolve(restarted.engine.region(CHILD)?.getLocal(bytes("x"))));
      assert.equal(value?.toString(), "new", name);
    }
  });

  it("leaves what is kept whole whenever its own peer is removed @slow", async () => {
    const saved = await saveNewer(CHILD);
    const later = { regionId: CHILD, start: "m", end: "", epoch: { confVer: 99, version: 9 }, peers: [] };
    for (let removedAt = 0; ; removedAt++) {
      const subject = await openSplit(`subject-${removedAt}`, "old");
      await leave(subject, CHILD);
      tell(subject, CHILD, 23, "m");
      const { engine, kv } = subject;
      let removed: Promise<boolean> | undefined;
      let steps = 0;
      const step = (): void => {
        if (steps++ === removedAt) removed = engine.destroyPeer(CHILD, 23, later);
      };
      const [write, clearRange] = [kv.write.bind(kv), kv.clearRange.bind(kv)];
      kv.write = (batch) => (step(), write(batch));
      kv.clearRange = (start, end) => (step(), clearRange(start, end));
      await land(subject, saved).catch(() => undefined);
      if (removed === undefined) {
        assert.ok(removedAt > 8, String(removedAt));
        return; // it has landed before
      }
      assert.equal(await over(subject.env, removed), true);
      await over(subject.env, nodeDisk.stat(inFolder()));
      assert.equal(engine.region(CHILD), undefined);
      await check(subject, `removed at step ${removedAt}`);
    }
  });

  it("leaves what a lagging replica has of a region that split off whole after a crash at any step", async () => {
    const saved = await saveNewer(REGION);
    const subject = await open({ env: createVirtualEnv({ disk: diskAt(inFolder("subject")) }) });
    await put(subject, "x", "old");
    const { kv, raft } = subject;
    const states = freezeEachStep(kv, inFolder("subject"));
    await land(subject, saved, REGION);
    await check(subject, "landed");
    assert.ok(states.length > 1, String(states.length));

    raft.installing = REGION;
    for (const [step, state] of states.entries()) {
      const name = `step ${step}`;
      const restarted = await over(
        subject.env,
        open({ kv: state.kv, env: createVirtualEnv({ disk: diskAt(state.directory) }), raft }),
      );
      await land(restarted, saved, REGION);
      await check(restarted, `${name}, landed`);
      assert.equal(restarted.region.getLocal(bytes("a"))?.toString(), "1", name);
    }
  });
});
