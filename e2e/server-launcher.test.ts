/** `rhea-store` and `rhea-pd`, which start Node again with the environment of a server. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { freeAddresses } from "./harness/hand-cluster.js";
import { inClone } from "./harness/page.js";
import { until } from "./harness/process.js";

describe("a server is the process that its command started:", function () {
  this.timeout(60_000);
  const at = folderPerTest();
  let runningGroup: number | undefined;
  afterEach(() => runningGroup !== undefined && process.kill(-runningGroup, "SIGKILL"));

  for (const role of ["pd", "store"]) {
    for (const signal of ["SIGINT", "SIGTERM", "SIGKILL"] as const) {
      it(`rhea-${role} after ${signal}`, async () => {
        const [address = "", status = "", pd = ""] = await freeAddresses(3);
        const flags = ["--name", "a", "--data-dir", at("a"), "--address", address, "--status-address", status];
        const launcher = spawn(
          process.execPath,
          [inClone(`${role}/bin/rhea-${role}.mjs`), ...flags, ...(role === "store" ? ["--pd", pd] : [])],
          { env: { RHEA_INSECURE: "true" }, detached: true },
        );
        runningGroup = launcher.pid;
        const isServing = () => fetch(`http://${status}/metrics`, { method: "HEAD" }).then(Boolean, () => false);
        await until("the server listens", isServing);
        assert.match(readFileSync(`/proc/${launcher.pid}/environ`, "utf8"), /\bUV_THREADPOOL_SIZE=16\0/);
        launcher.kill(signal);
        const outcome = await once(launcher, "close");
        runningGroup = undefined;
        assert.deepEqual(outcome, signal === "SIGKILL" ? [null, signal] : [0, null]);
        assert.equal(await isServing(), false);
      });
    }
  }
});
