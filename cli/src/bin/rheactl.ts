/** The main of `rheactl`. */
import { runCli } from "../index.js";
import { processEnvironment } from "../process-environment.js";

process.exitCode = await runCli(process.argv.slice(2), {
  ...processEnvironment(process.stderr.isTTY),
  // Imported on demand, so that other commands do not load the store's engine.
  offline: () => import("../offline/index.js"),
});
