/** `verify`: a consistency check, in which the stores compare the replicas of each region. */
import { RheaError, bytesText, forEachConcurrently, overlaps, toLatin1, type KeyRange } from "@rhea/common";
import type { Admin, RegionComparison } from "@rhea/client";
import { scanRegions } from "@rhea/dashboard/cluster";
import { startProgress } from "../diagnostics.js";
import { print, wholeNumber, type CommandContext } from "./context.js";

/** Regions compared concurrently. */
const CONCURRENCY = 8;
/** Limits how often the scan follows merged regions to their targets. */
const ROUNDS = 10;

/** What is printed of a region. */
interface Finding extends Omit<RegionComparison, "verdict"> {
  /**
   * `incomplete`: the replicas that responded are equal. `replaced`: a minority diverged. `disputed`: no quorum agrees.
   * `failed`: nothing was compared.
   */
  readonly result: "equal" | "incomplete" | "replaced" | "disputed" | "failed";
  /** What is wrong; empty if nothing is. */
  readonly message: string;
}

/**
 * Compares the regions that are named, else all. Rejects with CORRUPTION if replicas differ, with UNAVAILABLE if some
 * were not compared.
 */
export async function verify(context: CommandContext, regions: readonly string[]): Promise<void> {
  const named = regions.map((text) => wholeNumber(text, "region"));
  const admin = await context.admin();
  const findings = await (named.length > 0
    ? compareAll(context, admin, [...new Set(named)])
    : compareAllRegions(context, admin));
  const headers = ["REGION", "RESULT", "INDEX", "ROWS", "SIZE", "STORES", "MESSAGE"];
  await print(context, findings, headers, findings.map(toRow));
  const differing = findings.filter(({ result }) => result === "replaced" || result === "disputed");
  const [worst] = differing.length > 0 ? differing : findings.filter(({ result }) => result !== "equal");
  if (worst === undefined) return;
  const first = `region ${worst.regionId}: ${worst.message}`;
  if (differing.length > 0) {
    throw new RheaError("CORRUPTION", `replicas of ${differing.length} of ${findings.length} regions differ: ${first}`);
  }
  throw new RheaError("UNAVAILABLE", `no replicas differ, but not all could be compared: ${first}`);
}

/** If a region is merged before it is compared, the merge target is compared instead. */
async function compareAllRegions(context: CommandContext, admin: Admin): Promise<Finding[]> {
  let findings: Finding[] = [];
  let wanted = await listRegions(admin);
  for (let round = 1; wanted.length > 0; round++) {
    const found = await compareAll(context, admin, [...new Set(wanted.map(({ regionId }) => regionId))]);
    const failed = new Set(found.filter(({ result }) => result === "failed").map(({ regionId }) => regionId));
    const now = failed.size > 0 && round < ROUNDS ? await listRegions(admin).catch(() => []) : [];
    const present = new Set(now.map(({ regionId }) => regionId));
    const mergeTargetsOf = (gone: RegionRange) => now.filter((other) => overlaps(gone, other));
    const gone = wanted.filter(
      (one) => failed.has(one.regionId) && !present.has(one.regionId) && mergeTargetsOf(one).length > 0,
    );
    const goneIds = new Set(gone.map(({ regionId }) => regionId));
    wanted = gone.flatMap(mergeTargetsOf);
    const again = new Set(wanted.map(({ regionId }) => regionId));
    // A divergence stays in the findings, even if its region is merged or compared again.
    const isStillValid = ({ regionId, result }: Finding) =>
      result === "replaced" || result === "disputed" || !(goneIds.has(regionId) || again.has(regionId));
    findings = [...findings, ...found].filter(isStillValid);
  }
  return findings;
}

interface RegionRange extends KeyRange {
  readonly regionId: number;
}

async function listRegions(admin: Admin): Promise<RegionRange[]> {
  const regions = (await scanRegions(admin)).routes.flatMap(({ region }) => region ?? []);
  return regions.map(({ regionId, startKey, endKey }) => ({
    regionId,
    start: toLatin1(startKey),
    end: toLatin1(endKey),
  }));
}

async function compareAll(context: CommandContext, admin: Admin, regionIds: readonly number[]): Promise<Finding[]> {
  const findings = new Map<number, Finding>();
  const progress = startProgress(context);
  await forEachConcurrently(regionIds, CONCURRENCY, async (regionId) => {
    findings.set(regionId, await compare(admin, regionId));
    progress.show(`${findings.size} of ${regionIds.length} regions compared`);
  });
  progress.clear();
  return regionIds.flatMap((regionId) => findings.get(regionId) ?? []);
}

async function compare(admin: Admin, regionId: number): Promise<Finding> {
  try {
    const { verdict, ...comparison } = await admin.compareRegion(regionId);
    const wrong = comparison.replicas.filter(({ state }) => state !== "equal");
    const message = wrong.map((replica) => `store ${replica.storeId}: ${replica.message}`).join("; ");
    return { ...comparison, result: verdict === "equal" && wrong.length > 0 ? "incomplete" : verdict, message };
  } catch (error) {
    const { code, message } = RheaError.from(error);
    return { regionId, result: "failed", index: 0, rows: 0, bytes: 0, replicas: [], message: `${code}: ${message}` };
  }
}

function toRow({ regionId, result, index, rows, bytes, replicas, message }: Finding): (string | number)[] {
  const stores = replicas.map(({ storeId, state }) => (state === "equal" ? `${storeId}` : `${storeId}(${state})`));
  return [regionId, result, index, rows, bytesText(bytes), stores.join(" ") || "-", message || "-"];
}
