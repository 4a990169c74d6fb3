/**
 * Holds a restore's claim on the keys that it writes. The stores refuse a superseded run, but as busy, because they
 * cannot tell it from one of which they have yet to hear. The run therefore asks PD whether to stop.
 */
import { fromLatin1 } from "@rhea/common";
import { supersededRestoreError } from "@rhea/proto";
import { targetRange, type RestoreDependencies, type RestoreScope } from "./request.js";

const POLL_MS = 500;

/**
 * Claims the scope's keys, and runs `work`. Rejects with OPERATION_REFUSED as soon as the run is superseded. The caller
 * ends the claim.
 */
export async function whileClaimed<T>(
  dependencies: RestoreDependencies,
  { scope, epoch }: { readonly scope: RestoreScope; readonly epoch: number },
  work: () => Promise<T>,
): Promise<T> {
  const { admin } = dependencies.client;
  const { start, end } = targetRange(scope);
  await admin.claimRestore(epoch, { start: fromLatin1(start), end: fromLatin1(end) });
  const working = work();
  const ended = working.then(
    () => true,
    () => true,
  );
  while ((await Promise.race([ended, dependencies.sleep(POLL_MS)])) !== true) {
    // While PD is down, the writes wait for it.
    const info = await admin.clusterInfo().catch(() => undefined);
    if (info?.restoreEpochs.includes(epoch) === false) throw supersededRestoreError(epoch);
  }
  return working;
}
