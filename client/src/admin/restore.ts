/** What a restore asks of PD. */
import { PdMethods, RestoreStep } from "@rhea/proto";
import type { CallOptions } from "../options.js";
import type { PdClient, WithTimeout } from "./pd-client.js";

/** The calls that `rheactl restore` makes to PD. `clusterInfo` reports their state as `restore` and `restoredFrom`. */
export interface RestoreAdmin {
  /** Issues an epoch above all earlier ones. A restore takes it before it inspects its target. */
  newRestoreEpoch(options?: CallOptions): Promise<number>;
  /**
   * Lets clients with this `restoreEpoch` work, and stops restores with a lower one whose ranges overlap `range`. An
   * empty `end` is no end. Rejects with OPERATION_REFUSED if such a restore has a higher epoch, or has finished since
   * this one was issued.
   */
  claimRestore(
    epoch: number,
    range: { readonly start: Uint8Array; readonly end: Uint8Array },
    options?: CallOptions,
  ): Promise<void>;
  /** Ends a claim, as `endRestore` ends all. Rejects with OPERATION_REFUSED if another restore has ended it. */
  releaseRestore(epoch: number, options?: CallOptions): Promise<void>;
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
  const { header, restoreEpoch } = pd;
  return {
    async newRestoreEpoch(options) {
      const step = RestoreStep.RESTORE_NEW_EPOCH;
      return (await pd.call(PdMethods.ClaimRestore, { header, step }, withTimeout(options))).epoch;
    },
    async claimRestore(epoch, { start, end }, options) {
      const step = RestoreStep.RESTORE_CLAIM;
      await pd.call(PdMethods.ClaimRestore, { header, step, epoch, start, end }, withTimeout(options));
    },
    async releaseRestore(epoch, options) {
      await pd.call(PdMethods.ClaimRestore, { header, step: RestoreStep.RESTORE_RELEASE, epoch }, withTimeout(options));
    },
    async beginRestore(backup, options) {
      await pd.call(
        PdMethods.SetRestore,
        { header, backup, force: options?.force, restoreEpoch },
        withTimeout(options),
      );
    },
    async endRestore(backup, options) {
      await pd.call(
        PdMethods.SetRestore,
        { header, backup, force: options?.force, end: true, restoreEpoch },
        withTimeout(options),
      );
    },
    async raiseTimestamps(physicalMs, options) {
      await pd.call(PdMethods.RaiseTimestamps, { header, physicalMs }, withTimeout(options));
    },
  };
}
