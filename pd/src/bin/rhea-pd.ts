/** The process `rhea-pd`: `rhea-pd --config pd.yaml`, every key also by flag and environment. */
import { SLAB_BYTES, type LogLevel } from "@rhea/common";
import { createLogger, openAuditLog, readProcessConfig, runMain } from "@rhea/common/env-node";
import { PD_CONFIG, startPd } from "../env-node/index.js";

/** The free space that an audit file leaves on the data volume. */
const RESERVE_BYTES = 512 << 20;

Buffer.poolSize = SLAB_BYTES;

runMain("rhea-pd", async (context) => {
  const { shutdown } = context;
  const config = await readProcessConfig(PD_CONFIG, context);
  if (config === undefined) return;
  const logger = createLogger({ name: config.name, level: config.logLevel as LogLevel });
  const setLevel = (level: string): void => logger.setLevel((level === "" ? config.logLevel : level) as LogLevel);
  const reserve = { directories: [config.dataDir], bytes: RESERVE_BYTES };
  const audit = openAuditLog(config, { server: config.name, logger, reserve });
  const starting = startPd(config, logger, (error) => context.fail(error), setLevel, audit);
  // A shutdown while waiting to join has nothing to close yet.
  const pd = await Promise.race([starting, shutdown.then(() => undefined)]);
  if (pd === undefined) return;
  // e2e/harness/members.ts waits for this line, and parses the cluster id and addresses from it.
  pd.ready.then(
    () =>
      console.log(
        `rhea-pd ${config.name} ready: cluster ${pd.clusterId}, address ${pd.address}, status ${pd.statusAddress}`,
      ),
    () => undefined, // closed before it was ready
  );
  const reason = await shutdown;
  logger.log("info", "stops", { reason });
  await pd.close().finally(() => audit?.flush());
});
