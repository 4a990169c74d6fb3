/**
 * Splits the target at the source's region boundaries while it is empty, when splitting and scattering move no data.
 */
import { RheaError, firstWhere, fromLatin1, toLatin1, type KeyRange } from "@rhea/common";
import { ALL_KEYSPACES } from "@rhea/proto";
import type { RestoreDependencies } from "./request.js";

/** PD refuses more than `MAX_SPLIT_CHILDREN`. */
const KEYS_PER_SPLIT = 16;
const POLL_MS = 100;
const MAX_POLLS_WITHOUT_PROGRESS = 100;

/** Up to 16 of the sorted keys that lie inside a region, evenly spaced, so that the rounds needed are logarithmic. */
function splitKeysOf(keys: readonly string[], { start, end }: KeyRange): string[] {
  const first = firstWhere(keys, (key) => key > start);
  const inside = keys.slice(first, end === "" ? keys.length : firstWhere(keys, (key) => key >= end));
  const step = Math.ceil((inside.length + 1) / (KEYS_PER_SPLIT + 1));
  return inside.filter((_, index) => (index + 1) % step === 0);
}

/** Returns a warning if it gave up. That costs only time, since regions also split as they grow. */
export async function preSplit(
  dependencies: Pick<RestoreDependencies, "client" | "sleep" | "startPhase">,
  ranges: readonly KeyRange[],
): Promise<string[]> {
  const { admin } = dependencies.client;
  // A keyspace gets its region when it is created.
  let keys = ranges.map(({ start }) => start).filter((key) => key !== "" && key < ALL_KEYSPACES.start);
  const total = keys.length;
  const report = dependencies.startPhase("splitting regions", "count");
  let reason = "PD has not finished the splits";
  for (let idlePolls = 0; idlePolls < MAX_POLLS_WITHOUT_PROGRESS; idlePolls++) {
    const regions = (await admin.regions()).routes.flatMap(({ region }) => region ?? []);
    const boundaries = new Set(regions.map(({ startKey }) => toLatin1(startKey)));
    if (keys.some((key) => boundaries.has(key))) idlePolls = 0;
    keys = keys.filter((key) => !boundaries.has(key));
    if (keys.length === 0) return [];
    report(total - keys.length, total);
    for (const { regionId, startKey, endKey } of regions) {
      const splitKey = splitKeysOf(keys, { start: toLatin1(startKey), end: toLatin1(endKey) }).map(fromLatin1);
      if (splitKey.length === 0) continue;
      await admin.addOperation({ kind: "split", regionId, splitKey, reason: "restore" }).catch((thrown: unknown) => {
        reason = RheaError.from(thrown).message;
      });
    }
    await dependencies.sleep(POLL_MS);
  }
  return [`${keys.length} of ${total} regions were not split in advance, and will split as they grow: ${reason}`];
}
