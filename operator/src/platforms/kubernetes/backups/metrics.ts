import { Gauge, type Registry } from "prom-client";
import type { backupHealth } from "../../../backup/index.js";

/**
 * Creates the gauges, and returns the function that sets them. A cluster that is not to be backed up has none. The
 * chart's alerts query them by name, and take a time of 0 to mean never.
 */
export function createBackupMetrics(registry: Registry) {
  const gauge = (name: string, help: string) =>
    new Gauge({ name, help, labelNames: ["namespace", "name"] as const, registers: [registry] });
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
