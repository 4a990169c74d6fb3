/** Splits the key space and waits for PD to spread the leaders. */
import type { Admin } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { until } from "../../e2e/harness/process.js";
import { STORES } from "./subject.js";
import { splitKeys } from "./workload.js";

const LIMIT_MS = 120_000;

/** Asks each region that still holds some of `keys` to split at the middle one. Returns whether none does. */
async function splitFurther(admin: Admin, keys: readonly string[]): Promise<boolean> {
  const [{ routes }, running] = await Promise.all([admin.regions(), admin.operations()]);
  for (const { region } of routes) {
    if (region === null || running.some(({ regionId }) => regionId === region.regionId)) continue;
    const [start, end] = [Buffer.from(region.startKey).toString(), Buffer.from(region.endKey).toString()];
    const inside = keys.filter((key) => key > start && (end === "" || key < end));
    const splitKey = inside[inside.length >> 1];
    if (splitKey === undefined) continue;
    await admin.addOperation({ kind: "split", regionId: region.regionId, splitKey }).catch((error: unknown) => {
      // The region has changed since we looked, or PD is moving its leader: the next look tries again.
      if (!["OPERATION_REFUSED", "INVALID_ARGUMENT"].includes(RheaError.from(error).code)) throw error;
    });
  }
  return routes.length > keys.length;
}

async function isBalanced(admin: Admin): Promise<boolean> {
  const [{ routes, health }, running] = await Promise.all([admin.regions({ withHealth: true }), admin.operations()]);
  const leaders = routes.map(({ leader }) => leader?.storeId ?? 0);
  if (running.length > 0 || leaders.includes(0) || !health.every((one) => one.fullyReplicated)) return false;
  const counts = [...new Set(leaders)].map((storeId) => leaders.filter((each) => each === storeId).length);
  return counts.length === Math.min(STORES, routes.length) && Math.max(...counts) - Math.min(...counts) <= 1;
}

/** Resolves when there are `count` equal regions. */
export async function splitEvenly(admin: Admin, count: number): Promise<void> {
  const keys = splitKeys(count);
  await until(`there are ${count} regions`, () => splitFurther(admin, keys), LIMIT_MS);
}

/** Resolves when there are `count` equal regions, all replicated, and no store leads two more than another. */
export async function makeRegions(admin: Admin, count: number): Promise<void> {
  await splitEvenly(admin, count);
  await until("the leaders are balanced", () => isBalanced(admin), LIMIT_MS);
}
