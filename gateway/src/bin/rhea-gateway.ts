/** The process `rhea-gateway`: `rhea-gateway --pd HOST:PORT`, every key also by file and environment. */
import { setFlagsFromString } from "node:v8";
import type { LogLevel } from "@rhea/common";
import { createLogger, readProcessConfig, runMain } from "@rhea/common/env-node";
import { GATEWAY_CONFIG, startGateway } from "../index.js";

// By default the heap grows to four times its live size, and thousands of watches make V8 take every request for
// long-lived.
setFlagsFromString("--heap-growing-percent=25");
setFlagsFromString("--no-allocation-site-pretenuring");

runMain("rhea-gateway", async (context) => {
  const config = await readProcessConfig(GATEWAY_CONFIG, context);
  if (config === undefined) return;
  const logger = createLogger({ name: config.name, level: config.logLevel as LogLevel });
  const gateway = await startGateway(config, logger);
  // The end-to-end tests wait for this line, and parse the URL from it.
  console.log(`rhea-gateway ${config.name} ready: url ${gateway.url}, status ${gateway.statusAddress}`);
  const reason = await context.shutdown;
  logger.log("info", "stops", { reason });
  await gateway.close();
});
