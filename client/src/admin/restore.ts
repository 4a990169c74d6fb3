/** What a restore asks of PD. */
import { PdMethods } from "@rhea/proto";
import type { CallOptions } from "../options.js";
import type { PdClient, WithTimeout } from "./pd-client.js";

/** The calls that `rheactl restore` makes to PD. `clusterInfo` reports their state as `restore` and `restoredFrom`. */
export interface RestoreAdmin {
  /**
   * Closes the cluster: PD issues no timestamps, and stores answer SERVER_BUSY to clients without `forRestore`.
   * `backup` names what is restored. Rejects with OPERATION_REFUSED while a restore of another backup is unfinished,
   * unless `force` is set.
   */
  beginRestore(backup: string, options?: CallOptions & { readonly force?: boolean }): Promise<void>;
  /**
   * Opens the cluster again. Rejects with OPERATION_REFUSED while a restore of another backup is unfinished, unless
   * `force` is set. PD records `backup` as `restoredFrom` only if it matches `beginRestore`'s, so an abort passes an
   * empty name with `force`.
   */
  endRestore(backup: string, options?: CallOptions & { readonly force?: boolean }): Promise<void>;
  /**
   * Ensures that later timestamps are at `physicalMs` (Unix ms) or above. It never lowers them, and cannot be undone.
   */
  raiseTimestamps(physicalMs: number, options?: CallOptions): Promise<void>;
}

export function restoreCalls(pd: PdClient, withTimeout: WithTimeout): RestoreAdmin {
  const { header } = pd;
  return {
    async beginRestore(backup, options) {
      await pd.call(PdMethods.SetRestore, { header, backup, force: options?.force }, withTimeout(options));
    },
    async endRestore(backup, options) {
      await pd.call(PdMethods.SetRestore, { header, backup, force: options?.force, end: true }, withTimeout(options));
    },
    async raiseTimestamps(physicalMs, options) {
      await pd.call(PdMethods.RaiseTimestamps, { header, physicalMs }, withTimeout(options));
    },
  };
}
