import { Gauge, type Registry } from "prom-client";
import type { StandbyHealth, backupHealth } from "../../../backup/index.js";

/** Makes gauges with one series for each cluster. */
export const gaugesIn = (registry: Registry) => (name: string, help: string) =>
  new Gauge({ name, help, labelNames: ["namespace", "name"] as const, registers: [registry] });

/**
 * Creates the gauges, and returns the function that sets them. A cluster that is not to be backed up has none. The
 * chart's alerts query them by name, and take a time of 0 to mean never.
 */
export function createBackupMetrics(registry: Registry) {
  const gauge = gaugesIn(registry);
  const failing = gauge("rhea_cluster_backup_failing", "1 if the BackupHealthy condition is false");
  const times = [
    [
      "earliestRestorableTime",
      gauge(
        "rhea_cluster_backup_earliest_restorable_timestamp_seconds",
        "Unix time of the oldest restore point; 0 if there is none",
      ),
    ],
    [
      "latestRestorableTime",
      gauge(
        "rhea_cluster_backup_latest_restorable_timestamp_seconds",
        "Unix time of the newest restore point; 0 if there is none",
      ),
    ],
    [
      "lastVerifiedTime",
      gauge(
        "rhea_cluster_backup_last_verified_timestamp_seconds",
        "Unix time of the last verification of a backup; 0 if there was none",
      ),
    ],
  ] as const;
  return (
    { namespace, name }: { namespace: string; name: string },
    health: ReturnType<typeof backupHealth> | undefined,
  ): void => {
    const labels = { namespace, name };
    if (health === undefined) {
      failing.remove(labels);
      for (const [, each] of times) each.remove(labels);
      return;
    }
    failing.set(labels, Number(health.condition.status === "False"));
    for (const [field, each] of times) {
      const time = health.status[field];
      each.set(labels, time === undefined ? 0 : Date.parse(time) / 1000);
    }
  };
}

/** Like {@link createBackupMetrics}, for a cluster that is or has a standby. */
export function createStandbyMetrics(registry: Registry) {
  const gauge = gaugesIn(registry);
  const applied = gauge(
    "rhea_cluster_standby_applied_timestamp_seconds",
    "Unix time of the restore point that a standby has applied; absent before the first",
  );
  const fenced = gauge("rhea_cluster_standby_fenced", "1 if a failover has superseded this former primary");
  const pending = gauge(
    "rhea_cluster_standby_switchover_pending",
    "1 while the cluster waits for the role that spec.standby asks for",
  );
  return ({ namespace, name }: { namespace: string; name: string }, health: StandbyHealth | undefined): void => {
    const labels = { namespace, name };
    for (const each of [applied, fenced, pending]) each.remove(labels);
    if (health === undefined) return;
    const { role, appliedTime } = health.status;
    if ((role === "Standby" || role === "Drill") && appliedTime !== undefined)
      applied.set(labels, Date.parse(appliedTime) / 1000);
    fenced.set(labels, Number(role === "Fenced"));
    pending.set(labels, Number(health.isSwitchPending && role !== "Fenced"));
  };
}
