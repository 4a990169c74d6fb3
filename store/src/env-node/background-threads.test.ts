import assert from "node:assert/strict";
import { once } from "node:events";
import { getPriority } from "node:os";
import { Worker } from "node:worker_threads";
import { watchBackgroundThreads } from "./background-threads.js";

describe("background threads", () => {
  it("get a lower priority than the event loop (skipped outside Linux)", async function () {
    if (process.platform !== "linux") this.skip();
    const own = getPriority();
    const lowerPriorities = await watchBackgroundThreads();
    const script = `const { parentPort } = require("node:worker_threads");
      parentPort.once("message", () => parentPort.postMessage(require("node:os").getPriority()));`;
    const worker = new Worker(script, { eval: true, execArgv: [] });
    await once(worker, "online");
    await lowerPriorities();
    worker.postMessage(undefined);
    assert.deepEqual([await once(worker, "message"), getPriority()], [[Math.min(own + 7, 19)], own]);
  });
});
