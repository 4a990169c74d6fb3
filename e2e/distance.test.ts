/** The default settings keep a cluster correct and available with its stores in other zones or cloud regions. */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { folderPerTest } from "@rhea/testkit";
import { DELAY_LINE_SOURCE, setRoundTrip } from "./harness/delay-line.js";

const WORKLOAD = fileURLToPath(new URL("distance-workload.ts", import.meta.url));
const TIMEOUT_MS = 600_000;
const execute = promisify(execFile);
const canDelay = process.platform === "linux" && process.getuid?.() === 0;

(canDelay ? describe : describe.skip)("a cluster with distant stores (needs root on Linux)", function () {
  this.timeout(TIMEOUT_MS + 60_000);
  const inFolder = folderPerTest();
  const seed = process.env["RHEA_TEST_SEED"] ?? "1";

  for (const roundTripMs of [2, 30, 100]) {
    it(`stays linearizable through a kill and a store replacement at ${roundTripMs} ms @long`, async () => {
      const delayLine = inFolder("delay-line");
      await execute("cc", ["-O2", "-o", delayLine, DELAY_LINE_SOURCE]);
      setRoundTrip(inFolder(), roundTripMs);
      const node = [process.execPath, "--conditions=rhea-source", "--import=tsx"];
      await execute(delayLine, [inFolder(), ...node, WORKLOAD, seed, String(roundTripMs)], { timeout: TIMEOUT_MS });
    });
  }
});
