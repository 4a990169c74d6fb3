/** Splits the key space and waits for PD to spread the leaders. */
import type { Admin } from "@rhea/client";
import { RheaError } from "@rhea/common";
import type { RegionRoute } from "@rhea/proto";
import { until } from "../../e2e/harness/process.js";
import { STORES } from "./subject.js";
import { splitKeys } from "./workload.js";

const LIMIT_MS = 120_000;
/** Splits that are asked for at a time. */
const AT_ONCE = 128;

/** All regions, in key order. */
export async function allRoutes(admin: Admin): Promise<RegionRoute[]> {
  const all: RegionRoute[] = [];
  for (let startKey: Uint8Array = Buffer.alloc(0); ;) {
    const { routes } = await admin.regions({ startKey });
    all.push(...routes);
    startKey = routes.at(-1)?.region?.endKey ?? Buffer.alloc(0);
    if (startKey.length === 0) return all;
  }
}

/**
 * Asks each region that still holds some of `keys`, which are sorted, to split at the middle one. Returns whether none
 * does.
 */
export async function splitFurther(admin: Admin, keys: readonly string[]): Promise<boolean> {
  const routes = await allRoutes(admin);
  let end = 0;
  const splits = routes.flatMap(({ region }) => {
    if (region === null) return [];
    const [from, to] = [Buffer.from(region.startKey).toString(), Buffer.from(region.endKey).toString()];
    while (end < keys.length && (keys[end] ?? "") <= from) end++;
    const first = end;
    while (end < keys.length && (to === "" || (keys[end] ?? "") < to)) end++;
    const splitKey = first < end ? keys[(first + end) >> 1] : undefined;
    return splitKey === undefined ? [] : [{ kind: "split", regionId: region.regionId, splitKey } as const];
  });
  const ask = (split: (typeof splits)[number]) =>
    admin.addOperation(split).catch((error: unknown) => {
      // The region has changed since we looked, or PD is moving its leader: the next poll tries again.
      if (!["OPERATION_REFUSED", "INVALID_ARGUMENT"].includes(RheaError.from(error).code)) throw error;
    });
  for (let i = 0; i < splits.length; i += AT_ONCE) {
    await Promise.all(splits.slice(i, i + AT_ONCE).map(ask));
    const isDone = async () => (await admin.operations()).every(({ kind }) => kind !== "split");
    await until("the splits are done", isDone, LIMIT_MS);
  }
  return routes.length > keys.length;
}

async function isBalanced(admin: Admin, stores: number): Promise<boolean> {
  const [{ routes, health }, running] = await Promise.all([admin.regions({ withHealth: true }), admin.operations()]);
  const leaders = routes.map(({ leader }) => leader?.storeId ?? 0);
  if (running.length > 0 || leaders.includes(0) || !health.every((one) => one.fullyReplicated)) return false;
  const counts = [...new Set(leaders)].map((storeId) => leaders.filter((each) => each === storeId).length);
  return counts.length === Math.min(stores, routes.length) && Math.max(...counts) - Math.min(...counts) <= 1;
}

/** Resolves when there are `count` equal regions; or about equal ones, on the way to `finalCount`. */
export async function splitEvenly(admin: Admin, count: number, finalCount = count): Promise<void> {
  const keys = splitKeys(finalCount).filter((_, i) => ((i + 1) * count) % finalCount < count);
  await until(`there are ${count} regions`, () => splitFurther(admin, keys), LIMIT_MS + 100 * count);
}

/** Resolves when there are `count` equal regions, all replicated, and no store leads two more than another. */
export async function makeRegions(admin: Admin, count: number, stores = STORES): Promise<void> {
  await splitEvenly(admin, count);
  await until("the leaders are balanced", () => isBalanced(admin, stores), LIMIT_MS);
}
