/** The header of every view: the cluster's health, and whether PD is reachable. */
import { STANDBY_GATE, awaitsPrimaryCheck } from "@rhea/client";
import type { Health, RegionState, Status } from "../../api.js";
import type { CommandBuilder } from "../commands.js";
import type { Monitor, Snapshot } from "../monitor.js";

/** Stores keep serving without PD, so missing heartbeats do not prove an outage. */
const ONLY_PD_VIEW = "This is PD's view. If the stores are running, check their logs, and that PD is reachable.";
const DISK_FULL_ADVICE = "Expand the volumes of the stores that lack disk space, add stores or delete keys.";

export function countRegions({ regions }: Snapshot, state: RegionState): number {
  return regions.filter(({ health }) => health === state).length;
}

function healthOf(snapshot: Snapshot, command: CommandBuilder): Health {
  const { info, stores, regions, operator } = snapshot;
  const noQuorum = countRegions(snapshot, "no quorum");
  const diskFull = countRegions(snapshot, "disk full");
  const underReplicated = regions.length - noQuorum - diskFull - countRegions(snapshot, "healthy");
  const misplaced = regions.filter(({ isolationProblem }) => isolationProblem !== "").length;
  const share = (count: number) => `${count} of ${regions.length}`;
  const isStandby = info.restore?.backup === STANDBY_GATE;
  const outages = [
    regions.length === 0 && { message: "The cluster has no regions yet: start its stores" },
    Boolean(info.restore) && !isStandby && { message: "Clients are refused until the restore has finished" },
    awaitsPrimaryCheck(info) && {
      message: "Clients are refused until the backup agent has read that no failover has replaced this cluster",
      command: command("See what the cluster waits for", "standby"),
    },
    noQuorum > 0 && {
      message: `Regions without a quorum: ${share(noQuorum)}. ${ONLY_PD_VIEW}`,
      command: command("If the stores are lost for good, preview a recovery", "recover", "--dry-run"),
    },
  ].filter((problem) => problem !== false);
  const warnings = [
    ...(diskFull > 0 ? [`Regions that accept only reads and deletes: ${share(diskFull)}. ${DISK_FULL_ADVICE}`] : []),
    ...stores.flatMap(({ name, problems }) => problems.map((problem) => `${name} ${problem}`)),
    ...(underReplicated > 0 ? [`Under-replicated regions: ${share(underReplicated)}`] : []),
    ...(misplaced > 0 ? [`Regions that violate the isolation level: ${share(misplaced)}`] : []),
    ...info.members.filter(({ healthy }) => !healthy).map(({ name }) => `PD member ${name} is unreachable`),
    ...(operator.status?.conditions ?? []).flatMap(({ type, status, reason, message }) => {
      if (type === "Primary" && reason === "Lagging") return `The standby lags: ${message}`;
      if (type === "BackupHealthy" && status === "False") return `Backups are failing: ${message}`;
      return type === "Stalled" && status === "True" ? `The operator is stalled: ${message}` : [];
    }),
  ];
  const normal = isStandby ? "Standby" : "Healthy";
  return {
    level: outages.length > 0 ? "Unavailable" : diskFull > 0 ? "Disk full" : warnings.length > 0 ? "Degraded" : normal,
    problems: [...outages, ...warnings.map((message) => ({ message }))],
  };
}

/** Health is Unknown unless everything that it depends on is fresh. */
export function statusView(monitor: Monitor, name: string | undefined, command: CommandBuilder): Status {
  const { info, stores, regions, role } = monitor;
  const snapshot =
    role === "admin" && info.isFresh && stores.isFresh && regions.isFresh ? monitor.snapshot() : undefined;
  const failed = [stores, info, regions].find(({ error }) => error !== undefined);
  return {
    name: name ?? (info.value ? `Cluster ${info.value.clusterId}` : "Cluster"),
    version: info.value?.version,
    role,
    health: snapshot ? healthOf(snapshot, command) : { level: "Unknown", problems: [] },
    outage: failed?.error && {
      code: failed.error.code,
      message: failed.error.message,
      ageMs: failed.value && failed.ageMs,
    },
  };
}
