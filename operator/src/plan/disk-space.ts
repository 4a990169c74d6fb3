/**
 * Reports full and nearly full disks in the plan's blocked entries. No action waits for free space, because adding and
 * replacing stores is how a cluster gets more.
 */
import { EMPTY_PLAN, blocked, joinParts, type PlanPart } from "./action.js";
import type { Context } from "./store-health.js";

/** Says how many regions accept only deletes, because of which stores, and what to do. Undefined if there are none. */
export function describeDiskFull({ view }: Context): string | undefined {
  const full = view?.regions.filter(({ isDiskFull }) => isDiskFull) ?? [];
  if (view === undefined || full.length === 0) return undefined;
  const holders = new Set(full.flatMap(({ peers }) => peers.map(({ storeId }) => storeId)));
  const names = view.stores
    .filter(({ storeId, isLowOnSpace }) => isLowOnSpace && holders.has(storeId))
    .map(({ name }) => name);
  const advice = "delete keys or add space (on Kubernetes, raise stores.storage.size or stores.replicas)";
  return `${full.length} of ${view.regions.length} regions accept only reads and deletes, because disk space is low on ${names.sort().join(", ")}: ${advice}`;
}

export function checkSpace(context: Context): PlanPart {
  const diskFull = describeDiskFull(context);
  return joinParts(diskFull === undefined ? EMPTY_PLAN : blocked("stores", diskFull), checkUsage(context));
}

/**
 * Reports stores that have filled nine tenths of `stores.storage.size`. Usage is rounded down to tenths, because each
 * change of the text is a status write.
 */
function checkUsage({ stores, desired: { storageBytes } }: Context): PlanPart {
  if (storageBytes === undefined) return EMPTY_PLAN;
  const tenthOf = (bytes: number) => Math.floor((bytes / storageBytes) * 10);
  return joinParts(
    ...stores.map(({ record, pd }) =>
      pd !== undefined && pd.usedBytes > storageBytes * 0.9
        ? blocked(
            record.name,
            `it uses more than ${10 * Math.min(10, tenthOf(pd.usedBytes))}% of ${storageBytes} bytes: raise stores.storage.size or add stores`,
          )
        : EMPTY_PLAN,
    ),
  );
}
