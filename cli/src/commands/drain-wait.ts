/** Follows a drain to its end. */
import { RheaError } from "@rhea/common";
import { storeStateName, type StoreInfo } from "@rhea/client";
import { startProgress } from "../diagnostics.js";
import { isTransient, type CommandContext } from "./context.js";

const POLL_MS = 500;

/** Polls until the store is empty, even through a PD outage. Throws OPERATION_REFUSED if the drain is cancelled. */
export async function waitUntilDrained(context: CommandContext, storeId: number): Promise<StoreInfo> {
  const admin = await context.admin();
  const progress = startProgress(context);
  let blocker = "";
  // Warn once per cause, even with progress off, so that a stuck wait is never silent.
  const reportBlocker = (next: string): void => {
    if (next !== "" && next !== blocker) progress.warn(`store ${storeId}: still waiting: ${next}`);
    blocker = next;
  };
  try {
    for (;;) {
      await context.cli.sleep(POLL_MS);
      const stores = await admin.stores({ includeTombstones: true }).catch((thrown: unknown) => {
        if (!isTransient(RheaError.from(thrown))) throw thrown;
        reportBlocker("PD does not answer");
        return null;
      });
      if (stores === null) continue;
      const info = stores.find(({ store }) => store?.storeId === storeId);
      if (info === undefined) throw new RheaError("NOT_FOUND", `store ${storeId}: PD no longer knows it`);
      const { store, regionCount, drainTotal, drainBlocked } = info;
      const state = storeStateName(store?.state ?? 0);
      if (state === "tombstone" || (state === "draining" && regionCount === 0 && drainBlocked === "")) return info;
      if (state !== "draining") {
        throw new RheaError(
          "OPERATION_REFUSED",
          `store ${storeId}: the drain was cancelled, ${regionCount} regions stay`,
        );
      }
      reportBlocker(drainBlocked);
      progress.show(`store ${storeId}: ${regionCount} of ${Math.max(drainTotal, regionCount)} regions left`);
    }
  } finally {
    progress.clear();
  }
}
