/**
 * Looks up which RheaData objects own keys, from the ownership records that records.ts describes. Where the answer is
 * only for display and advice, a damaged record counts as no owner.
 */
import type { RheaClient } from "@rhea/client";
import { APPLIER_NAME_START, RheaError } from "@rhea/common";
import { RECORD_PREFIX, inventoryKey } from "@rhea/proto";
import { claimPath, decodeClaims, decodeInventory, type Claim, type DataRef, type Inventory } from "./records.js";
import type { DataStore } from "./store.js";

/** The caller has no grant for the record, its key would be too long, or something else was written there. */
const NO_RECORD: readonly string[] = ["PERMISSION_DENIED", "KEY_TOO_LARGE", "OPERATION_REFUSED"];

/**
 * For the dashboard: the name of the RheaData that owns each key, as far as the client may read the ownership records.
 */
export async function dataOwners(
  client: Pick<RheaClient, "get">,
  keys: readonly string[],
): Promise<(string | undefined)[]> {
  return (await claimsOn(client, keys)).map((claim) => claim?.name);
}

/**
 * Whether each key's values may be from a Secret: its owner says so, or it has no owner that the client can see, and a
 * RheaData has written one of its versions.
 */
export async function mayHoldSecrets(
  client: Pick<RheaClient, "get" | "history">,
  keys: readonly string[],
): Promise<boolean[]> {
  const unless = (codes: readonly string[]) => (error: unknown) => {
    if (!codes.includes(RheaError.from(error).code)) throw error;
    return undefined;
  };
  const inventories = new Map<string, Promise<Inventory | undefined>>();
  const read = async (record: string) => decodeInventory(record, await client.get(record));
  const decide = async (claim: Claim | undefined, at: number): Promise<boolean> => {
    const key = keys[at] ?? "";
    if (claim === undefined) {
      const versions = await client.history(key).catch(unless(["HISTORY_UNAVAILABLE"]));
      return versions?.some(({ author }) => author?.startsWith(APPLIER_NAME_START)) ?? false;
    }
    const inventory = await inventories.getOrInsertComputed(inventoryKey(claim), (id) =>
      read(id).catch(unless(NO_RECORD)),
    );
    return inventory?.secretKeys.includes(key.slice(claim.prefix.length)) ?? true;
  };
  return Promise.all((await claimsOn(client, keys)).map(decide));
}

async function claimsOn(client: Pick<RheaClient, "get">, keys: readonly string[]): Promise<(Claim | undefined)[]> {
  const paths = keys.map(claimPath);
  const reads = [...new Set(paths.map(({ record }) => record))].map(
    async (record): Promise<[string, readonly Claim[]]> => {
      try {
        return [record, decodeClaims(record, await client.get(record))];
      } catch (error) {
        if (!NO_RECORD.includes(RheaError.from(error).code)) throw error;
        return [record, []];
      }
    },
  );
  const claims = new Map(await Promise.all(reads));
  return paths.map(({ record, leaf }) => claims.get(record)?.find((claim) => claim.keys.includes(leaf)));
}

/** The names of the RheaData objects that may have, or have pruned, keys with this prefix. */
export async function dataObjectsAt(client: Pick<RheaClient, "iterator">, prefix: string): Promise<string[]> {
  const names = new Set<string>();
  for await (const { key, value } of client.iterator({ prefix: RECORD_PREFIX })) {
    // An object's record is at PREFIX@NAME. It outlives the object, and then has an empty manager.
    const [, own, name = ""] = /^(.*)@([^@/]+)$/s.exec(String(key).slice(RECORD_PREFIX.length)) ?? [];
    if (own === undefined || !(own.startsWith(prefix) || prefix.startsWith(own))) continue;
    try {
      if (decodeInventory(String(key), value)?.manager !== "") names.add(name);
    } catch (error) {
      if (!NO_RECORD.includes(RheaError.from(error).code)) throw error;
    }
  }
  return [...names];
}

/** Who applies the object, according to the store. Throws OPERATION_REFUSED if its record is damaged. */
export async function managerIn(store: DataStore, object: DataRef): Promise<string | undefined> {
  const key = inventoryKey(object);
  return decodeInventory(key, (await store.read([key])).get(key))?.manager;
}
