/** `drain --wait`. */
import { RheaError } from "@rhea/common";
import { storeStateName, type StoreInfo } from "@rhea/client";
import { startProgress } from "../notes.js";
import { mayPass, type CommandContext } from "./context.js";

const POLL_MS = 500;

/** Follows a drain until the store is empty, also while PD is away. Throws OPERATION_REFUSED if the drain is cancelled. */
export async function waitUntilDrained(context: CommandContext, storeId: number): Promise<StoreInfo> {
  const admin = await context.admin();
  const progress = startProgress(context);
  let obstacle = "";
  // Said once, and also without progress: a wait that cannot end must not be silent.
  const meet = (next: string): void => {
    if (next !== "" && next !== obstacle) progress.warn(`store ${storeId}: still waiting: ${next}`);
    obstacle = next;
  };
  try {
    for (;;) {
      await context.cli.sleep(POLL_MS);
      const stores = await admin.stores({ includeTombstones: true }).catch((thrown: unknown) => {
        if (!mayPass(RheaError.from(thrown))) throw thrown;
        meet("PD does not answer");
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
      meet(drainBlocked);
      progress.show(`store ${storeId}: ${regionCount} of ${Math.max(drainTotal, regionCount)} regions left`);
    }
  } finally {
    progress.clear();
  }
}
