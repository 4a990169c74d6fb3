/**
 * `rheactl kept`: manages retained data ("kept" in the public API), which a store holds for a while after its replica
 * of a region was removed.
 */
import { bytesText, durationText, keyText, toLatin1 } from "@rhea/common";
import type { KeptRange, StoreKept } from "@rhea/client";
import { exportRows, refuseKeyspace } from "../import-export/replica-rows.js";
import { jsonBytes } from "../output.js";
import { print, printText, wholeNumber, type CommandContext } from "./context.js";
import { forEachStore, storeAddressOf } from "./resolve-store.js";

const HOUR_MS = 3_600_000;

async function withStore<T>(
  context: CommandContext,
  store: string,
  run: (retained: StoreKept) => Promise<T>,
): Promise<T> {
  const retained = (await context.admin()).keptOn(await storeAddressOf(context, store));
  try {
    return await run(retained);
  } finally {
    retained.close();
  }
}

function untilText({ leftMs, unproven }: KeptRange): string {
  if (leftMs === null) return "you drop it";
  return unproven ? "others hold the range" : `in ${durationText(leftMs)}`;
}

/** `kept list [STORE]`: of one store, or of all that PD knows. */
export async function listRetained(context: CommandContext, store: string | undefined): Promise<void> {
  const { results, firstError } = await forEachStore(context, store, async (name) =>
    (await withStore(context, name, (retained) => retained.list())).map((kept) => ({ store: name, kept })),
  );
  const found = results.flat();
  const rows = found.map(({ store: name, kept: retained }) => [
    name,
    retained.id,
    retained.region?.regionId ?? 0,
    keyText(retained.region?.startKey ?? new Uint8Array()),
    keyText(retained.region?.endKey ?? new Uint8Array()),
    `${retained.region?.epoch?.confVer ?? 0}.${retained.region?.epoch?.version ?? 0}`,
    bytesText(retained.approximateSize),
    new Date(retained.sinceMs).toISOString().replace(/\.\d+/, ""),
    untilText(retained),
    retained.reason,
  ]);
  const json = found.map(({ store: name, kept: retained }) => ({
    store: name,
    id: retained.id,
    regionId: retained.region?.regionId,
    peerId: retained.peerId,
    epoch: retained.region?.epoch,
    ...jsonBytes("startKey", Buffer.from(retained.region?.startKey ?? []), false),
    ...jsonBytes("endKey", Buffer.from(retained.region?.endKey ?? []), false),

    reason: retained.reason,
    sinceMs: retained.sinceMs,
    leftMs: retained.leftMs,
    unproven: retained.unproven,
    inFiles: retained.inFiles,
    approximateSize: retained.approximateSize,
    approximateKeys: retained.approximateKeys,
  }));
  await print(context, json, ["STORE", "ID", "REGION", "START", "END", "EPOCH", "SIZE", "SINCE", "UNTIL", "WHY"], rows);
  if (firstError !== undefined) throw firstError;
}

export async function extendRetention(
  context: CommandContext,
  store: string,
  id: string,
  options: { readonly hours?: string },
): Promise<void> {
  const ms = options.hours === undefined ? undefined : wholeNumber(options.hours, "--hours") * HOUR_MS;
  await withStore(context, store, (retained) => retained.keep(wholeNumber(id, "ID"), ms));
  await printText(context, { store, id: Number(id), leftMs: ms ?? null }, "");
}

export async function dropRetained(context: CommandContext, store: string, id: string): Promise<void> {
  await withStore(context, store, (retained) => retained.drop(wholeNumber(id, "ID")));
  await printText(context, { store, id: Number(id), dropped: true }, "");
}

/**
 * `kept export STORE ID`: JSON lines that `import` reads. Rejects with CORRUPTION, after all that is good, where rows
 * are damaged.
 */
export async function exportRetained(context: CommandContext, store: string, id: string): Promise<void> {
  const retainedId = wholeNumber(id, "ID");
  await withStore(context, store, async (retained) => {
    const region = (await retained.list()).find((each) => each.id === retainedId)?.region;
    await exportRows(context, retained.rows(retainedId));
    if (region) refuseKeyspace(`kept ${retainedId}`, toLatin1(region.startKey), toLatin1(region.endKey));
  });
}
