/**
 * `rheactl backup run`: takes one full backup, or runs the agent that archives continuously. On an interrupt, the agent
 * writes a last restore point before its requests are aborted.
 */
import { once } from "node:events";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { MAX_INTERVAL_MS, SiteAgent, backupOnce, parseSchedule, type BackupOptions } from "@rhea/backup";
import { scratchFiles } from "@rhea/backup/env-node";
import { RheaError, bytesText, splitAddress, type Logger } from "@rhea/common";
import { createLogger, withDualStack } from "@rhea/common/env-node";
import { startStatusServer } from "@rhea/rpc";
import { interruptible, optionalNumber, printText, type CommandContext } from "../commands/context.js";
import { durationMs } from "../commands/duration.js";
import { progressBar, startProgress } from "../diagnostics.js";
import { clusterNameOf, openRepositoryStorage, type RepositoryFlags } from "./repository-flags.js";
import { marginsOf } from "./restore-flags.js";
import { writeResultFile } from "./result-file.js";
import { RUNTIME, openSource } from "./run-source.js";

/** How long an interrupted backup may take to unpin its consistent cut (a cluster-wide consistent snapshot). */
const STOP_GRACE_MS = 1_000;
/** A call to all regions has an operation for each. */
const MAX_OUTSTANDING = 1_000_000;
const KEEP_ALIVE_MS = 3_600_000;
const INTERVAL_LIMITS = { minMs: 100, maxMs: MAX_INTERVAL_MS };

interface RunFlags extends RepositoryFlags {
  readonly to: string;
  readonly once?: boolean;
  readonly resultFile?: string;
  readonly interval?: string;
  readonly schedule?: string;
  readonly retention?: string;
  readonly fullBases?: boolean;
  readonly verifyInterval?: string;
  readonly fullVerifyInterval?: string;
  readonly statusListen?: string;
  readonly standby?: boolean;
  readonly drill?: boolean;
  readonly revisionMargin?: string;
  readonly sequenceMargin?: string;
  readonly sourceCluster?: string;
  readonly failoverFromEpoch?: string;
  readonly scratchDir?: string;
}

export function runBackup(context: CommandContext, flags: RunFlags): Promise<void> {
  return flags.once === true ? runOnce(context, flags) : runAgent(context, flags);
}

/**
 * Opens the repository and the cluster for `work`. An interrupt runs `beforeAbort`, and then aborts `work`. Resolves to
 * undefined if that does not end it soon.
 */
function withBackupOptions<T>(
  context: CommandContext,
  flags: RunFlags,
  work: (options: BackupOptions & { readonly signal: AbortSignal }) => Promise<T>,
  beforeAbort?: () => Promise<void> | undefined,
): Promise<T | undefined> {
  const { cli } = context;
  return interruptible(cli, async (stop) => {
    const abort = new AbortController();
    const { signal } = abort;
    const repository = await openRepositoryStorage(cli, flags.to, flags, signal);
    const source = await openSource(context, signal);
    const done = new AbortController();
    const interrupted = async (): Promise<undefined> => {
      // The scheduler's timers do not keep the process alive.
      while (!stop.signal.aborted) await cli.sleep(KEEP_ALIVE_MS, stop.signal);
      await Promise.race([beforeAbort?.(), cli.sleep(KEEP_ALIVE_MS, done.signal)]);
      abort.abort();
      await cli.sleep(STOP_GRACE_MS, done.signal);
    };
    try {
      return await Promise.race([
        work({ ...source, repository, clusterName: clusterNameOf(cli), env: RUNTIME, signal }),
        interrupted(),
      ]);
    } finally {
      done.abort();
      abort.abort();
      stop.abort();
      source.cuts.close();
    }
  });
}

async function runOnce(context: CommandContext, flags: RunFlags): Promise<void> {
  const continuous = {
    interval: flags.interval,
    schedule: flags.schedule,
    retention: flags.retention,
    "full-bases": flags.fullBases,
    "verify-interval": flags.verifyInterval,
    "full-verify-interval": flags.fullVerifyInterval,
    "status-listen": flags.statusListen,
    standby: flags.standby,
    drill: flags.drill,
    "revision-margin": flags.revisionMargin,
    "sequence-margin": flags.sequenceMargin,
    "source-cluster": flags.sourceCluster,
    "failover-from-epoch": flags.failoverFromEpoch,
    "scratch-dir": flags.scratchDir,
  };
  for (const [flag, value] of Object.entries(continuous))
    if (value !== undefined)
      throw new RheaError("INVALID_ARGUMENT", `--${flag} is for continuous archiving, and cannot be used with --once`);
  const progress = startProgress(context);
  const onProgress = progressBar(context, progress, "copying", bytesText);
  const result = await withBackupOptions(context, flags, (options) => backupOnce({ ...options, onProgress })).finally(
    () => progress.clear(),
  );
  if (result === undefined) throw new RheaError("CANCELLED", "the backup was interrupted");
  const { id, location, rows, bytes, storedBytes } = result;
  const size = `${rows} rows, ${bytesText(bytes)} (${bytesText(storedBytes)} stored)`;
  await printText(context, result, `backup ${id} is saved in ${location}: ${size}\n`);
  await writeResultFile(context.cli.cwd, flags.resultFile, result);
}

function standbySettings(context: CommandContext, flags: RunFlags) {
  const failoverFromEpoch = optionalNumber(flags.failoverFromEpoch, "--failover-from-epoch");
  if (failoverFromEpoch === 0) throw new RheaError("INVALID_ARGUMENT", "--failover-from-epoch: epochs count from 1");
  const isStandby = flags.drill ?? flags.standby;
  if (failoverFromEpoch !== undefined && isStandby === true) {
    const flag = flags.drill === true ? "--drill" : "--standby";
    throw new RheaError("INVALID_ARGUMENT", `--failover-from-epoch makes the cluster the primary: leave out ${flag}`);
  }
  if (failoverFromEpoch === undefined && (flags.revisionMargin ?? flags.sequenceMargin) !== undefined)
    throw new RheaError("INVALID_ARGUMENT", "--revision-margin and --sequence-margin need --failover-from-epoch");
  return {
    isStandby,
    isDrill: flags.drill,
    ...marginsOf(flags),
    sourceClusterId: optionalNumber(flags.sourceCluster, "--source-cluster"),
    failoverFromEpoch,
    scratch: scratchFiles(resolve(context.cli.cwd, flags.scratchDir ?? tmpdir())),
    connect: () => context.anotherClient({ forRestore: true, maxOutstanding: MAX_OUTSTANDING }),
  };
}

async function runAgent(context: CommandContext, flags: RunFlags): Promise<void> {
  const { interval = "5s", schedule = "0 0 * * *", retention, statusListen } = flags;
  if (flags.resultFile !== undefined) throw new RheaError("INVALID_ARGUMENT", "--result-file needs --once");
  const optionalMs = (text: string | undefined, flag: string): number | undefined =>
    text === undefined ? undefined : durationMs(text, flag, { minMs: 1_000 });
  const settings = {
    ...standbySettings(context, flags),
    intervalMs: durationMs(interval, "--interval", INTERVAL_LIMITS),
    schedule: parseSchedule(schedule),
    retentionMs: optionalMs(retention, "--retention"),
    hasFullBases: flags.fullBases,
    verifyIntervalMs: optionalMs(flags.verifyInterval, "--verify-interval"),
    fullVerifyIntervalMs: optionalMs(flags.fullVerifyInterval, "--full-verify-interval"),
  };
  if (statusListen !== undefined && !(splitAddress(statusListen).port <= 65_535))
    throw new RheaError(
      "INVALID_ARGUMENT",
      `--status-listen: ${JSON.stringify(statusListen)} given, expected host:port`,
    );
  const progress = startProgress(context);
  const bar = progressBar(context, progress, "copying", bytesText);
  const lines = createLogger({ name: "backup" });
  const logger: Logger = {
    ...lines,
    log(level, message, fields) {
      progress.clear();
      lines.log(level, message, fields);
    },
  };
  let agent: SiteAgent | undefined;
  const archive = async (options: BackupOptions & { readonly signal: AbortSignal }): Promise<void> => {
    // Only the first base has a bar, because nobody waits for later ones.
    const onProgress = (done: number, total: number): void => {
      if (total > 0 && agent?.status().latestRestorableTime === undefined) bar(done, total);
    };
    agent = new SiteAgent({ ...options, ...settings, env: { ...RUNTIME, logger }, onProgress });
    const server = statusListen === undefined ? undefined : await serveStatus(context, statusListen, agent);
    logger.log(
      "info",
      `${settings.isStandby === true ? "standing by at" : "archiving to"} ${options.repository.store.location}`,
      {
        interval,
        schedule,
        retention: retention ?? "unlimited",
        status: server?.address,
      },
    );
    const running = agent.run();
    try {
      await Promise.race([running, once(options.signal, "abort")]);
    } finally {
      await server?.close();
    }
    await running;
  };
  await withBackupOptions(context, flags, archive, () => agent?.writeLastPoint());
  logger.log("info", "stopped");
}

/** `/healthz` is the pod's liveness probe, so it succeeds even while backups fail. Neither route is authenticated. */
async function serveStatus(
  { cli }: CommandContext,
  listen: string,
  agent: SiteAgent,
): ReturnType<typeof startStatusServer> {
  const { address } = await withDualStack({ address: listen, dualStack: cli.env["RHEA_DUAL_STACK"] === "true" });
  return startStatusServer({
    address,
    routes: {
      "/healthz": () => ({ status: 200, body: "ok\n" }),
      "/status": () => ({ status: 200, contentType: "application/json", body: `${JSON.stringify(agent.status())}\n` }),
    },
  });
}
