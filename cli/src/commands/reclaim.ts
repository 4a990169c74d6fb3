/** `rheactl reclaim`: has stores free the disk space of deleted rows now. */
import { bytesText } from "@rhea/common";
import type { StoreSpace } from "@rhea/client";
import { print, type CommandContext } from "./context.js";
import { forEachStore, storeAddressOf } from "./resolve-store.js";

const POLL_MS = 250;

/** Works on one store at a time, so that a majority of each region is not compacting. */
export async function reclaim(context: CommandContext, only: string | undefined): Promise<void> {
  const admin = await context.admin();
  const { results, firstError } = await forEachStore(context, only, async (store) => {
    const address = await storeAddressOf(context, store);
    const before = await admin.reclaim(address);
    let after: StoreSpace = before;
    while (after.isReclaiming) {
      await context.cli.sleep(POLL_MS);
      after = await admin.storeSpace(address);
    }
    return { store, usedBytesBefore: before.usedBytes, usedBytes: after.usedBytes };
  });
  const rows = results.map((one) => [one.store, bytesText(one.usedBytesBefore), bytesText(one.usedBytes)]);
  await print(context, results, ["STORE", "BEFORE", "AFTER"], rows);
  if (firstError !== undefined) throw firstError;
}
