/** The process `rhea-gateway`: `rhea-gateway --pd HOST:PORT`, every key also by file and environment. */
import { setFlagsFromString } from "node:v8";
import { SLAB_BYTES, type LogLevel } from "@rhea/common";
import { createLogger, freeBuffersEarly, limitHeapGrowth, readProcessConfig, runMain } from "@rhea/common/env-node";
import { GATEWAY_CONFIG, startGateway } from "../index.js";

const HEAP_GROWTH_BYTES = 24 << 20;

Buffer.poolSize = SLAB_BYTES;
freeBuffersEarly();
limitHeapGrowth(HEAP_GROWTH_BYTES);
setInterval(limitHeapGrowth, 1_000, HEAP_GROWTH_BYTES).unref();
// Thousands of watches would make V8 take every request for long-lived.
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
