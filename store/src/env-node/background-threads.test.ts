import assert from "node:assert/strict";
import { once } from "node:events";
import { getPriority } from "node:os";
import { Worker } from "node:worker_threads";
import { watchBackgroundThreads } from "./background-threads.js";

describe("background threads", () => {
  for (const isExempt of [false, true])
    it(`get ${isExempt ? "the event loop's priority if exempt" : "a lower priority"} (skipped outside Linux)`, async function () {
      if (process.platform !== "linux") this.skip();
      const own = getPriority();
      const threads = await watchBackgroundThreads();
      const script = `const { parentPort } = require("node:worker_threads");
      parentPort.once("message", () => parentPort.postMessage(require("node:os").getPriority()));`;
      const worker = new Worker(script, { eval: true, execArgv: [] });
      if (isExempt) threads.exemptNew();
      await once(worker, "online");
      await threads.lowerNew();
      worker.postMessage(undefined);
      assert.deepEqual([await once(worker, "message"), getPriority()], [[isExempt ? own : Math.min(own + 7, 19)], own]);
    });
});
