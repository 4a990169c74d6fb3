/**
 * `end-wait STORE`: overrides the stale-disk check, in which a restarted store waits for PD or its peers to confirm
 * that its disk was not rolled back. Needs no PD if STORE is an address.
 */
import { RheaError } from "@rhea/common";
import { warn } from "../diagnostics.js";
import { promptUser, print, wholeNumber, type CommandContext } from "./context.js";
import { storeAddressOf } from "./resolve-store.js";

/** Shows how many regions wait, and asks for the store's id as confirmation. */
export async function skipStaleDiskCheck(
  context: CommandContext,
  store: string,
  options: { readonly confirm?: string },
): Promise<void> {
  const { cli } = context;
  const admin = await context.admin();
  const address = await storeAddressOf(context, store);
  const { storeId, regions, missingStores } = await admin.storeWait(address);
  if (regions > 0) {
    const awaited = missingStores.length === 0 ? "PD" : `stores ${missingStores.join(", ")}`;
    warn(
      context,
      `${regions} regions of store ${storeId} wait for ${awaited} to confirm that its disk is current.\n` +
        "WARNING: if this disk was restored from a backup, a snapshot or a copy, ending the wait can lose acknowledged writes.\n" +
        "If you can, start PD and those stores instead.",
    );
    const typed = options.confirm ?? (await promptUser(cli, `Type the store's id (${storeId}) to end the wait: `));
    if (typed === undefined) {
      throw new RheaError("INVALID_ARGUMENT", "end-wait: nothing was typed: use --confirm in scripts");
    }
    if (wholeNumber(typed, "the store's id") !== storeId) {
      throw new RheaError("INVALID_ARGUMENT", `end-wait: ${typed} was typed, ${store} is store ${storeId}`);
    }
    await admin.endStoreWait(address, storeId);
  }
  await print(context, { storeId, regions }, ["ID", "REGIONS THAT WAITED"], [[storeId, regions]]);
}
