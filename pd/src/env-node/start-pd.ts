/** Puts a PD member together from Node's environment. */
import { readFileSync } from "node:fs";
import { type ConfigOf, type Logger, RheaError, VERSION, decodePem } from "@rhea/common";
import { nodeClock, nodeDisk, nodeRng, nodeScheduler, type ProcessAuditLog } from "@rhea/common/env-node";
import { checkGuestAuthorities, memberNet, startStatusServer } from "@rhea/rpc";
import { FEATURE_LEVEL } from "@rhea/proto";
import { auditedNet, isEngineDamage } from "@rhea/store";
import {
  DEFAULT_SETTINGS,
  mergeSettings,
  MIN_DISCONNECTED_MS,
  clampTimeouts,
  settingsFrom,
  type ClusterSettings,
} from "../cluster/index.js";
import { startMember, type MemberConfig, type RunningPd } from "../process/index.js";
import type { PD_CONFIG } from "./config-schema.js";
import { loadPlugins } from "./load-plugins.js";
import { openPdKv } from "./open-kv.js";
import { statusPages } from "./status-pages.js";

/** The values of `rhea-pd`'s keys. */
export type PdConfig = ConfigOf<typeof PD_CONFIG>;

/** Starts a member on this machine: see `startMember`. */
export async function startPd(
  config: PdConfig,
  logger: Logger,
  onFatal: (error: RheaError) => void,
  onLogLevel: (level: string) => void = () => undefined,
  audit?: ProcessAuditLog,
): Promise<RunningPd> {
  const member = memberConfigOf(config, logger);
  const { net: unaudited, refusals, statusAccess } = memberNet(config, "pd", logger, audit);
  const net = auditedNet(unaudited, audit);
  const stats = { refusals, audit: audit?.counts };
  return startMember(member, {
    env: { clock: nodeClock, scheduler: nodeScheduler, rng: nodeRng, disk: nodeDisk, net, logger },
    plugins: await loadPlugins(config.plugins, logger),
    openKv: (directory) => openPdKv(config.engine, directory, logger),
    openStatus: (pd) =>
      startStatusServer({ address: config.statusAddress, ...statusAccess, routes: statusPages(pd, stats) }),
    onFatal: (error) => onFatal(lostIfDamaged(error, config.dataDir)),
    onLogLevel,
    checkAuthorities: (pem, ofGuests) => {
      const caFile = config["tls.caFile"];
      checkGuestAuthorities(pem, [caFile === undefined ? "" : decodePem(readFileSync(caFile)), ...ofGuests]);
    },
  }).catch((error: unknown) => {
    throw error instanceof RheaError ? lostIfDamaged(error, config.dataDir) : error;
  });
}

/** Damaged tables count as a lost disk, so that the operator replaces the member at once. */
function lostIfDamaged(error: RheaError, dataDir: string): RheaError {
  if (!isEngineDamage(error, `${dataDir}/data`)) return error;
  const advice = "remove this member and add an empty one, or rebuild PD if the others have no majority";
  return new RheaError("DISK_LOST", `${error.details.storeLoss ?? error.message}; ${advice}`, { cause: error });
}

/** Derives a member's configuration from `rhea-pd`'s settings. Throws INVALID_CONFIG. */
export function memberConfigOf(config: PdConfig, logger: Logger): MemberConfig {
  return {
    ...config,
    settings: settingsOf(config, logger),
    copyOf: config.copyOf.map(Number),
    isExpected: config.initialState === "existing",
    beginsWithoutRecords: config.initialState === "lost",
    init: initModeOf(config),
    version: VERSION,
    featureLevel: FEATURE_LEVEL,
  };
}

/** A cluster that awaits a restore serves nobody before that, which a restart does not repeat either. */
function initModeOf({ initialState, awaitRestore }: PdConfig): MemberConfig["init"] {
  if (initialState === "new" || awaitRestore) return "done";
  return initialState === undefined ? "await" : undefined;
}

/**
 * Converts the configuration to cluster settings, or throws INVALID_CONFIG. Timeouts that only an earlier version
 * accepted are raised to the minimum, so that PD still starts after an upgrade.
 */
function settingsOf(config: PdConfig, logger: Logger): ClusterSettings {
  const given = { ...settingsFrom(({ key }) => config[key]), locationLabels: config["schedule.locationLabels"].join() };
  const { maxDownTimeMs, disconnectedAfterMs } = given;
  if (Math.min(maxDownTimeMs, disconnectedAfterMs) < MIN_DISCONNECTED_MS) {
    const fields = { leastMs: MIN_DISCONNECTED_MS, maxDownTimeMs, disconnectedAfterMs };
    logger.log(
      "warn",
      "a timeout in schedule is shorter than the heartbeat interval of healthy stores: raising it",
      fields,
    );
  }
  try {
    return mergeSettings(DEFAULT_SETTINGS, clampTimeouts(given));
  } catch (cause) {
    throw new RheaError("INVALID_CONFIG", RheaError.from(cause).message, { cause });
  }
}
