/** Warnings about stores that are low on disk space. */
import type { Admin, StoreInfo } from "@rhea/client";
import { scanRegions } from "@rhea/dashboard/cluster";
import { isLowOnSpace } from "@rhea/proto";
import type { Progress } from "../diagnostics.js";
import type { CliEnvironment } from "../environment.js";

const CHECK_INTERVAL_MS = 5_000;

/** Undefined if all of `stores` have space. */
export async function diskSpaceWarning(admin: Admin, stores: readonly StoreInfo[]): Promise<string | undefined> {
  const names = stores.filter(({ stats }) => isLowOnSpace(stats)).map(({ store }) => store?.name);
  if (names.length === 0) return undefined;
  const { health } = await scanRegions(admin);
  const full = health.filter(({ diskFull }) => diskFull).length;
  const effect = full === 0 ? "" : `${full} of ${health.length} regions accept only reads and deletes, because `;
  return `${effect}disk space is low on ${names.join(", ")}: expand the volumes, add stores or delete keys`;
}

/**
 * Settles as `work` does, and warns meanwhile whenever the shortage of disk space changes. Bulk writes wait minutes for
 * space before they fail, which is time in which the user can add some.
 */
export async function withDiskSpaceWarnings<T>(
  cli: Pick<CliEnvironment, "sleep">,
  admin: Admin,
  progress: Pick<Progress, "warn">,
  work: Promise<T>,
): Promise<T> {
  const done = new AbortController();
  const watch = async (): Promise<void> => {
    for (let last: string | undefined; ;) {
      await cli.sleep(CHECK_INTERVAL_MS, done.signal);
      if (done.signal.aborted) return;
      // The writes go on while PD is down.
      const warning = await check().catch(() => last);
      if (warning !== undefined && warning !== last && !done.signal.aborted) progress.warn(warning);
      last = warning;
    }
  };
  const check = async (): Promise<string | undefined> => diskSpaceWarning(admin, await admin.stores());
  void watch();
  return work.finally(() => done.abort());
}
