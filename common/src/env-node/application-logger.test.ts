import assert from "node:assert/strict";
import { Console } from "node:console";
import { once } from "node:events";
import { PassThrough } from "node:stream";
import { text } from "node:stream/consumers";
import { createLogger, transports } from "winston";
import { silentLogger, type Logger } from "../logger.js";
import { adaptLogger } from "./application-logger.js";

describe("an application's logger", () => {
  it("gets warnings and errors if it is a console, with the fields, and the message as text", async () => {
    const stream = new PassThrough();
    const logger = adaptLogger(new Console(stream)).child({ storeId: 1 });
    logger.log("info", "dropped");
    logger.log("warn", "slow", { ms: 5 });
    logger.log("error", "cannot open /a%s%d");
    assert.equal(await text(stream.end()), 'slow { storeId: 1, ms: 5 }\ncannot open /a%s%d {"storeId":1}\n');
    assert.equal(adaptLogger(console, "info").isEnabled("info"), true);
  });

  it("decides on the level if it has one, also after a change", async () => {
    const stream = new PassThrough();
    // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- winston declares its transports twice
    const winston = createLogger({ level: "warn", transports: [new transports.Stream({ stream })] });
    const logger = adaptLogger(winston);
    assert.equal(logger.isEnabled("info"), false);
    winston.level = "debug";
    logger.log("debug", "tick", { n: 1 });
    assert.deepEqual(JSON.parse(String((await once(stream, "data"))[0])), { level: "debug", message: "tick", n: 1 });
  });

  it("may have only the method log", () => {
    const lines: unknown[] = [];
    const logger = { log: (...line: unknown[]) => void lines.push(line) };
    adaptLogger(logger as Logger)
      .child({ a: 1 })
      .log("warn", "slow", { b: 2 });
    assert.deepEqual(lines, [["warn", "slow", { a: 1, b: 2 }]]);
  });

  it("is refused with the methods that it lacks", () => {
    const partial = { ...console, info: undefined };
    assert.throws(() => adaptLogger(partial as never), { code: "INVALID_CONFIG", message: /no method info:/ });
    for (const none of [{}, null, "info", () => undefined])
      assert.throws(() => adaptLogger(none as never), { code: "INVALID_CONFIG", message: /error, warn, info, debug/ });
  });

  it("causes one warning if it throws, and no exception", () => {
    const fail = (): never => {
      throw new Error("the stream is closed");
    };
    const warnings: unknown[] = [];
    const emitWarning = Object.getOwnPropertyDescriptor(process, "emitWarning")!;
    process.emitWarning = (warning) => void warnings.push(warning);
    try {
      const logger = adaptLogger({ ...silentLogger, log: fail, child: fail });
      logger.child({}).log("warn", "lost");
    } finally {
      Object.defineProperty(process, "emitWarning", emitWarning);
    }
    assert.deepEqual(warnings, ["the logger failed: the stream is closed"]);
  });
});
