/** Splits and merges regions at chosen keys. */
import type { Admin } from "@rhea/client";
import { until } from "./process.js";

export async function regionsOf(admin: Admin): Promise<{ regionId: number; start: string }[]> {
  const { routes } = await admin.regions();
  return routes.flatMap(({ region }) =>
    region === null ? [] : { regionId: region.regionId, start: Buffer.from(region.startKey).toString() },
  );
}

/** Splits at `key`, or merges the two regions that meet there. Resolves when PD shows the result. */
export async function setBoundary(admin: Admin, key: string, isWanted: boolean): Promise<void> {
  const isDone = async (): Promise<boolean> => {
    const regions = await regionsOf(admin);
    const regionId = regions.findLast(({ start }) => start < key)?.regionId ?? 0;
    const right = regions.find(({ start }) => start === key);
    if ((right !== undefined) === isWanted) return true;
    const asked = right
      ? admin.merge(right.regionId, { into: regionId })
      : admin.addOperation({ kind: "split", regionId, splitKey: key });
    // PD refuses while the region has an operation, such as this one from the attempt before.
    await asked.catch(() => undefined);
    return false;
  };
  await until(`a ${isWanted ? "split" : "merge"} at ${key}`, isDone, 60_000);
}
