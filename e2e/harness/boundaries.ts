/** Splits and merges regions at chosen keys. */
import type { Admin } from "@rhea/client";
import { until } from "./process.js";

export async function regionsOf(admin: Admin): Promise<{ regionId: number; start: string }[]> {
  const { routes } = await admin.regions();
  return routes.flatMap(({ region }) =>
    region === null ? [] : { regionId: region.regionId, start: Buffer.from(region.startKey).toString() },
  );
}

/** Asks PD to split at `key`, or to merge the two regions that meet there. Returns true if it is already as wanted. */
export async function toggleBoundary(admin: Admin, key: string, isWanted?: boolean): Promise<boolean> {
  const regions = await regionsOf(admin);
  const regionId = regions.findLast(({ start }) => start < key)?.regionId ?? 0;
  const right = regions.find(({ start }) => start === key);
  if ((right !== undefined) === isWanted) return true;
  if (right === undefined) await admin.addOperation({ kind: "split", regionId, splitKey: key });
  else await admin.merge(right.regionId, { into: regionId });
  return false;
}

/** Resolves when PD shows the result. */
export async function setBoundary(admin: Admin, key: string, isWanted: boolean): Promise<void> {
  // PD refuses while the region has an operation, such as this one from the attempt before.
  const isDone = () => toggleBoundary(admin, key, isWanted).catch(() => false);
  await until(`a ${isWanted ? "split" : "merge"} at ${key}`, isDone, 60_000);
}
