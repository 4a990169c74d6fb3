/** `rheactl kept`: lists, exports, extends and drops retained data, which a store holds for a while after its replica of a region was removed. */
import { RheaError, toLatin1 } from "@rhea/common";
import type { KeptRange, StoreKept } from "@rhea/client";
import { exportRows, refuseKeyspace } from "../import-export/replica-rows.js";
import { warn } from "../notes.js";
import { bytesText, durationText, jsonBytes, keyText } from "../output.js";
import { print, printText, wholeNumber, type CommandContext } from "./context.js";
import { storeAddressOf } from "./resolve-store.js";

const HOUR_MS = 3_600_000;

async function withStore<T>(context: CommandContext, store: string, run: (kept: StoreKept) => Promise<T>): Promise<T> {
  const kept = (await context.admin()).keptOn(await storeAddressOf(context, store));
  try {
    return await run(kept);
  } finally {
    kept.close();
  }
}

function untilText({ leftMs, unproven }: KeptRange): string {
  if (leftMs === null) return "you drop it";
  return unproven ? "others hold the range" : `in ${durationText(leftMs)}`;
}

/** `kept list [STORE]`: of one store, or of all that PD knows. */
export async function keptList(context: CommandContext, store: string | undefined): Promise<void> {
  const names =
    store === undefined
      ? (await (await context.admin()).stores()).flatMap((info) => (info.store === null ? [] : [info.store.name]))
      : [store];
  const found: { store: string; kept: KeptRange }[] = [];
  let firstError: RheaError | undefined;
  for (const name of new Set(names)) {
    try {
      const list = await withStore(context, name, (kept) => kept.list());
      found.push(...list.map((kept) => ({ store: name, kept })));
    } catch (thrown) {
      const error = RheaError.from(thrown);
      if (store !== undefined) throw error;
      firstError ??= error;
      warn(context, `store ${name}: ${error.code}: ${error.message}`, { store: name, code: error.code });
    }
  }
  const rows = found.map(({ store: name, kept }) => [
    name,
    kept.id,
    kept.region?.regionId ?? 0,
    keyText(kept.region?.startKey ?? new Uint8Array()),
    keyText(kept.region?.endKey ?? new Uint8Array()),
    `${kept.region?.epoch?.confVer ?? 0}.${kept.region?.epoch?.version ?? 0}`,
    bytesText(kept.approximateSize),
    new Date(kept.sinceMs).toISOString().replace(/\.\d+/, ""),
    untilText(kept),
    kept.reason,
  ]);
  const json = found.map(({ store: name, kept }) => ({
    store: name,
    id: kept.id,
    regionId: kept.region?.regionId,
    peerId: kept.peerId,
    epoch: kept.region?.epoch,
    ...jsonBytes("startKey", Buffer.from(kept.region?.startKey ?? []), false),
    ...jsonBytes("endKey", Buffer.from(kept.region?.endKey ?? []), false),

    reason: kept.reason,
    sinceMs: kept.sinceMs,
    leftMs: kept.leftMs,
    unproven: kept.unproven,
    inFiles: kept.inFiles,
    approximateSize: kept.approximateSize,
    approximateKeys: kept.approximateKeys,
  }));
  await print(context, json, ["STORE", "ID", "REGION", "START", "END", "EPOCH", "SIZE", "SINCE", "UNTIL", "WHY"], rows);
  if (firstError !== undefined) throw firstError;
}

export async function keptKeep(
  context: CommandContext,
  store: string,
  id: string,
  options: { readonly hours?: string },
): Promise<void> {
  const ms = options.hours === undefined ? undefined : wholeNumber(options.hours, "--hours") * HOUR_MS;
  await withStore(context, store, (kept) => kept.keep(wholeNumber(id, "ID"), ms));
  await printText(context, { store, id: Number(id), leftMs: ms ?? null }, "");
}

export async function keptDrop(context: CommandContext, store: string, id: string): Promise<void> {
  await withStore(context, store, (kept) => kept.drop(wholeNumber(id, "ID")));
  await printText(context, { store, id: Number(id), dropped: true }, "");
}

/** `kept export STORE ID`: JSON lines that `import` reads. Rejects with CORRUPTION, after all that is good, where rows are damaged. */
export async function keptExport(context: CommandContext, store: string, id: string): Promise<void> {
  const keptId = wholeNumber(id, "ID");
  await withStore(context, store, async (kept) => {
    const region = (await kept.list()).find((each) => each.id === keptId)?.region;
    await exportRows(context, kept.rows(keptId));
    if (region) refuseKeyspace(`kept ${keptId}`, toLatin1(region.startKey), toLatin1(region.endKey));
  });
}
