import assert from "node:assert/strict";
import { TestDisk } from "@rhea/testkit";
import type { LogOptions, RaftLog } from "./api.js";
import { describeRaftLog, type OpenLog } from "./testing/log-suite.js";
import { openMemoryLog } from "./memory-log.js";
import { newTestLog, openTestLog } from "./testing/test-log.js";

/** Logs on a disk in memory; an open while one is open continues from a copy of its files, as after a crash. */
function fileLogs(overrides: Partial<LogOptions>): OpenLog {
  let disk = new TestDisk();
  return async (options) => {
    disk = disk.clone();
    return (await openTestLog(disk, { ...overrides, ...options })).log;
  };
}

describeRaftLog("write-ahead log", () => fileLogs({}));
describeRaftLog("write-ahead log, tiny segments and no cache", () => fileLogs({ segmentBytes: 500, cacheBytes: 0 }));
describeRaftLog("write-ahead log, sync: false", () => fileLogs({ segmentBytes: 5000, sync: false }));
describeRaftLog("memory", () => {
  let newest: RaftLog | undefined;
  return async (options) => {
    newest = openMemoryLog({ ...options, ...(newest === undefined ? {} : { earlier: newest }) });
    return newest;
  };
});

describe("openMemoryLog", () => {
  it("says that nothing is durable", () => {
    const log = openMemoryLog();
    assert.equal(log.stats().isSync, false);
    assert.equal(log.stats().fileBytes, 0);
  });

  it("goes on from a log in memory only, and ends that one", async () => {
    const { log: file } = await newTestLog();
    assert.throws(() => openMemoryLog({ earlier: file }), { code: "INVALID_ARGUMENT" });
    const first = openMemoryLog();
    openMemoryLog({ earlier: first });
    await assert.rejects(first.append([]), { code: "SHUTTING_DOWN" });
  });
});
