/**
 * Reports full and nearly full disks in the plan's blocked entries. No action waits for free space, because adding and
 * replacing stores is how a cluster gets more.
 */
import { bytesText } from "@rhea/common";
import { isNearlyFull, resumeBytes } from "@rhea/proto";
import { EMPTY_PLAN, blocked, joinParts, type PlanPart } from "../action.js";
import type { PdStore } from "../observed.js";
import { isMember, type ClassifiedStore, type Context } from "../health/store-health.js";
import { hasOwnFilesystem, isGrowing } from "../scaling/volume-growth.js";

/** A warning comes once less than this share of a volume is left, or earlier on a small one. */
const LEFT_RATIO = 0.1;

/** Says how many regions accept only deletes, because of which stores, and what to do. Undefined if there are none. */
export function describeDiskFull(context: Context): string | undefined {
  const { view } = context;
  const full = view?.regions.filter(({ isDiskFull }) => isDiskFull) ?? [];
  if (view === undefined || full.length === 0) return undefined;
  const holders = new Set(full.flatMap(({ peers }) => peers.map(({ storeId }) => storeId)));
  const low = view.stores
    .filter(({ storeId, isLowOnSpace }) => isLowOnSpace && holders.has(storeId))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const names = low.map(({ name }) => name).join(", ");
  const { name = "", space } = low[0] ?? {};
  const resume = space?.reserveBytes ? `; writes resume at ${bytesText(resumeBytes(space))}` : "";
  const figures = space === undefined ? "" : ` (on ${name}, ${describeSpace(low[0])}${resume})`;
  const advice = `delete keys or add space (on Kubernetes, ${howToAddSpace(context)})`;
  return `${full.length} of ${view.regions.length} regions accept only reads and deletes, because disk space is low on ${names}${figures}: ${advice}`;
}

/** Compares the free space of a store that is low on it with its reserve. */
export function describeSpace(store: PdStore | undefined): string {
  const { freeBytes = 0, reserveBytes = 0 } = store?.space ?? {};
  if (reserveBytes === 0) return "a volume has less free space than disk.reserveBytes";
  const reserve = `disk.reserveBytes is ${bytesText(reserveBytes)}`;
  if (freeBytes >= 2 * reserveBytes) return `the log volume is nearly full and ${reserve}`;
  // Rounded down by up to an eighth, because each change of the text is a status write.
  const unit = 2 ** Math.max(0, Math.floor(Math.log2(Math.max(1, freeBytes))) - 3);
  return `about ${bytesText(Math.floor(freeBytes / unit) * unit)} is free and ${reserve}`;
}

export function checkSpace(context: Context): PlanPart {
  const diskFull = describeDiskFull(context);
  if (diskFull !== undefined) return blocked("stores", diskFull, { cause: "space" });
  return joinParts(
    ...context.stores.filter(isMember).map((store) => {
      const warning = warningOf(store, context);
      return warning === undefined ? EMPTY_PLAN : blocked(store.record.name, warning, { isWarning: true });
    }),
  );
}

function howToAddSpace({ desired: { storeStorage } }: Context): string {
  return `raise stores.storage.${storeStorage.maxSize === undefined ? "size" : "maxSize"} or add stores`;
}

/** Holds no exact figures, because each change of the text is a status write. */
function warningOf(store: ClassifiedStore, context: Context): string | undefined {
  const { record, pd } = store;
  const { storageBytes, logStorage } = context.desired;
  if (pd === undefined) return undefined;
  const refusal = "is nearly full, and the store refuses writes once only disk.reserveBytes is free";
  if (logStorage !== undefined && record.volume !== undefined && pd.logSpace && isNearlyFull(pd.logSpace, 0))
    return `its log volume ${refusal}: raise stores.logStorage.size`;
  const isOwn = hasOwnFilesystem(store);
  if (!isOwn && pd.space !== undefined && isNearlyFull(pd.space, 0))
    return `the disk that holds its data ${refusal}: free space there`;
  if (isGrowing(store, context)) return undefined;
  const advice = howToAddSpace(context);
  if (isOwn && pd.space !== undefined && isNearlyFull(pd.space, LEFT_RATIO)) return `its volume ${refusal}: ${advice}`;
  const bytes = record.volume?.capacityBytes ?? storageBytes;
  if (bytes === undefined || pd.usedBytes <= (1 - LEFT_RATIO) * bytes) return undefined;
  return `it uses more than ${pd.usedBytes > bytes ? 100 : 90}% of ${bytesText(bytes)}: ${advice}`;
}
