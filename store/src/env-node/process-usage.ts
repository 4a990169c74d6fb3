/** What the process has used, for a store's metrics. */
import type { ProcessStats } from "../status/metrics.js";

export const processUsage: Pick<ProcessStats, "cpuSeconds" | "residentBytes"> = {
  cpuSeconds() {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  },
  residentBytes: () => process.memoryUsage.rss(),
};
