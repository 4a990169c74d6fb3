import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { CHANGE_LOG_RANGE } from "../format/keys.js";
import { createFakeKv } from "../testing/fake-kv.js";
import { FakeRaft } from "../testing/fake-raft.js";
import { openStore, settled } from "../testing/test-engine.js";
import { createVirtualEnv } from "../testing/virtual-env.js";

describe("a store engine on damaged files", () => {
  const damage = new RheaError("CORRUPTION", "a block fails its checksum");

  function parts() {
    const env = createVirtualEnv();
    const raft = new FakeRaft(env.scheduler);
    const log = { isOpen: false };
    const openLog = raft.openLog.bind(raft);
    Object.assign(raft, {
      openLog: async (...args: Parameters<typeof openLog>) => {
        log.isOpen = true;
        return Object.assign(await openLog(...args), { close: async () => void (log.isOpen = false) });
      },
    });
    return { env, raft, log, kv: createFakeKv() };
  }

  it("closes its raft log if a read fails while it recovers", async () => {
    const { log, ...store } = parts();
    const iterate = store.kv.iterate.bind(store.kv);
    store.kv.iterate = (range) => {
      if (range.start !== CHANGE_LOG_RANGE.start) return iterate(range);
      assert.ok(log.isOpen);
      throw damage;
    };
    await assert.rejects(openStore(store), damage);
    assert.equal(log.isOpen, false);
  });

  it("closes its raft log if an earlier step of its close fails", async () => {
    const { log, ...store } = parts();
    const { env, engine } = await openStore(store);
    engine.changeLogs.close = () => Promise.reject(damage);
    await assert.rejects(settled(env, engine.close()), damage);
    assert.equal(log.isOpen, false);
  });
});
