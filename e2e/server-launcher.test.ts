/** `rhea-store` and `rhea-pd`, which run the server as a child process. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { folderPerTest } from "@rhea/testkit";
import { freeAddresses } from "./harness/hand-cluster.js";
import { inClone } from "./harness/page.js";
import { until } from "./harness/process.js";

describe("a server ends with its launcher:", function () {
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
        launcher.kill(signal);
        // The server shares the launcher's output, which closes only when both have ended.
        const outcome = await once(launcher, "close");
        runningGroup = undefined;
        assert.deepEqual(outcome, signal === "SIGKILL" ? [null, signal] : [0, null]);
        assert.equal(await isServing(), false);
      });
    }
  }
});
