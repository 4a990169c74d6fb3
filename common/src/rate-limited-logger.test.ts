import assert from "node:assert/strict";
import { silentLogger, type LogLevel, type Logger } from "./logger.js";
import { rateLimitedLogger } from "./rate-limited-logger.js";

describe("a rate-limited logger", () => {
  let nowMs = 0;
  let lines: string[] = [];
  let isLoud = true;
  const target: Logger = {
    ...silentLogger,
    isEnabled: () => isLoud,
    log: (level: LogLevel, message, fields) => void lines.push(`${level} ${message} ${JSON.stringify(fields)}`),
  };
  let logger: Logger;
  beforeEach(() => {
    [nowMs, lines, isLoud] = [0, [], true];
    logger = rateLimitedLogger(target, { monotonicMs: () => nowMs });
  });

  it("writes a line once per store and minute, and then how many it held back", () => {
    for (nowMs = 0; nowMs <= 60_000; nowMs += 1_000) {
      logger.log("warn", "dropped", { fromStore: 1, groupId: nowMs });
      logger.log("warn", "dropped", { fromStore: 2, groupId: nowMs });
    }
    assert.deepEqual(lines, [
      'warn dropped {"fromStore":1,"groupId":0}',
      'warn dropped {"fromStore":2,"groupId":0}',
      'warn dropped {"fromStore":1,"groupId":60000,"heldBack":59}',
      'warn dropped {"fromStore":2,"groupId":60000,"heldBack":59}',
    ]);
  });

  it("holds back nothing for a line that was not written because of its level", () => {
    isLoud = false;
    logger.log("warn", "lost");
    isLoud = true;
    logger.log("warn", "lost");
    assert.deepEqual(lines, ["warn lost {}"]);
  });

  it("remembers a bounded number of lines, the newest", () => {
    for (let storeId = 0; storeId <= 1_000; storeId++) logger.log("warn", "refused", { storeId });
    lines = [];
    logger.log("warn", "refused", { storeId: 1_000 });
    logger.log("warn", "refused", { storeId: 0 });
    assert.deepEqual(lines, ['warn refused {"storeId":0}']);
  });
});
