/** The main of `rheactl`. */
import { runCli } from "../index.js";
import { processEnvironment } from "../process-environment.js";

process.exitCode = await runCli(process.argv.slice(2), {
  ...processEnvironment(process.stderr.isTTY),
  offline: () => import("../offline/index.js"),
});
