/**
 * Turns the stores' reports into the plan that a forced recovery runs, and the summary that users see. Pure.
 *
 * If a disk may be a stale copy, all regions are reset, because a quorum of copies has forgotten its votes and the
 * counter values that it issued. A report has a `marker` while its store is in recovery mode, by which a repeated run
 * keeps that decision. Margins are added to revisions and sequences, to skip the values that lost writes may have used.
 */
import { RheaError, fromLatin1 } from "@rhea/common";
import { defaultMargins } from "@rhea/proto";
import type { RecoveryOptions, RecoveryPlan, RecoveryStore } from "./api.js";
import { END, planResets, votersOf, type Plan, type Range } from "./plan.js";
import { refusal, replicasOf, type Report, type ClusterReports } from "./store-reports.js";

/** Leaves headroom below 2^53 for later writes and recoveries. */
const MAX_MARGIN = 1e15;

export const keysOf = ({ start, end }: Range) => ({
  startKey: fromLatin1(start),
  endKey: fromLatin1(end === END ? "" : end),
});

/** Throws INVALID_ARGUMENT. */
export function checkMargins({ revisionMargin = 1, sequenceMargin = 0 }: RecoveryOptions): void {
  const check = (name: string, value: number, min: number): void => {
    if (Number.isInteger(value) && value >= min && value <= MAX_MARGIN) return;
    throw new RheaError("INVALID_ARGUMENT", `${name}: ${value} given, expected a whole number from ${min} to 10^15`);
  };
  check("revision margin", revisionMargin, 1);
  check("sequence margin", sequenceMargin, 0);
}

/** Throws OPERATION_REFUSED if some keys have no surviving region. */
export function planFrom(reports: readonly Report[], fromCopies = false): Plan & { readonly resetsAll: boolean } {
  const resetsAll = fromCopies || reports.some(({ mayBeStale, marker }) => mayBeStale || marker?.resetsAll);
  const plan = planResets({
    replicas: replicasOf(reports),
    survivors: new Set(reports.map(({ store }) => store.storeId)),
    resetsAll,
    isInProgress: reports.some(({ marker }) => marker !== null),
  });
  const [gap, ...more] = plan.gaps;
  if (gap === undefined) return { ...plan, resetsAll };
  const range = `from ${JSON.stringify(gap.start)} to ${gap.end === END ? "the end" : JSON.stringify(gap.end)}`;
  const markers = reports.flatMap(({ marker }) => marker ?? []);
  const mayAbort = markers.length > 0 && markers.every(({ isCommitted }) => !isCommitted);
  throw refusal(
    `no surviving region holds the keys ${range}${more.length > 0 ? ` and ${more.length} more ranges` : ""}: bring back a store ` +
      "that has them, or restore a backup into a new cluster; rheactl offline data export salvages the rest" +
      (mayAbort ? "; recover --abort lets the regions with a quorum serve again" : ""),
  );
}

/** The empty plan, if the verified stores alone have every quorum. Stale stores are then replaced as usual. */
function planIfHealthy(reports: readonly Report[]): ReturnType<typeof planFrom> | undefined {
  if (reports.some(({ marker }) => marker !== null)) return undefined;
  const verified = reports.filter((report) => stateOf(report) === "up");
  const survivors = new Set(verified.map(({ store }) => store.storeId));
  const plan = planResets({ replicas: replicasOf(verified), survivors, resetsAll: false, isInProgress: false });
  return plan.resets.length + plan.gaps.length === 0 ? { ...plan, resetsAll: false } : undefined;
}

/** Throws OPERATION_REFUSED if `plan` does more than was confirmed. */
export function requireConfirmed(plan: RecoveryPlan, { confirmed }: RecoveryOptions): void {
  if (confirmed === undefined) return;
  const grown = (how: string) => refusal(`the plan has grown since it was confirmed (${how}): review it again`);
  if (plan.rebuildsPd && !confirmed.rebuildsPd) throw grown("PD has lost its records");
  if (confirmed.resetsAll) return;
  if (plan.resetsAll) throw grown("a disk may be stale, so all regions would be reset");
  const ids = new Set(confirmed.regions.map(({ regionId }) => regionId));
  const added = plan.regions.find(({ regionId }) => !ids.has(regionId));
  if (added !== undefined) throw grown(`region ${added.regionId} would be reset too`);
}

/** `nowMs`: Unix time. Throws as {@link planFrom} does. */
export function summarize(
  { reports, lost, recordsLost }: ClusterReports,
  options: RecoveryOptions,
  nowMs: number,
): RecoveryPlan {
  const healthy = options.fromCopies === true || recordsLost ? undefined : planIfHealthy(reports);
  const { resets, regionCount, resetsAll } = healthy ?? planFrom(reports, options.fromCopies);
  const survivors = reports.map((report) => ({ ...report.store, state: stateOf(report) }));
  const keptOn = new Set(resets.map(({ kept }) => kept.storeId));
  // Region time stands still during downtime, which only makes the margins larger.
  const lastWrites = reports
    .filter(({ store }) => keptOn.has(store.storeId))
    .map(({ replicas }) => replicas.reduce((ms, { regionTimeMs }) => Math.max(ms, regionTimeMs), 0) || nowMs);
  const margins = defaultMargins(nowMs - Math.min(nowMs, ...lastWrites), "recovery");
  return {
    isNeeded:
      healthy === undefined && (resets.length > 0 || recordsLost || survivors.some(({ state }) => state !== "up")),
    stores: [...survivors, ...lost.map((store) => ({ ...store, state: "lost" as const }))]
      .map(({ storeId, name, state, diskLost }) => ({ storeId, name, state, isDiskLost: state === "lost" && diskLost }))
      .sort((a, b) => a.storeId - b.storeId),
    regions: resets.map(({ kept, ...range }) => ({
      regionId: kept.regionId,
      ...keysOf(range),
      voters: votersOf(kept).length,
      survivingVoters: votersOf(kept).filter((peer) => survivors.some(({ storeId }) => storeId === peer.storeId))
        .length,
      keptStoreId: kept.storeId,
      lastIndex: kept.lastIndex,
      lastWriteMs: kept.regionTimeMs,
    })),
    regionCount,
    resetsAll,
    rebuildsPd: recordsLost,
    revisionMargin: options.revisionMargin ?? margins.revision,
    sequenceMargin: options.sequenceMargin ?? margins.sequence,
  };
}

function stateOf({ marker, mayBeStale, awaitsAdmission }: Report): RecoveryStore["state"] {
  if (marker !== null) return "recovering";
  if (awaitsAdmission) return "waiting";
  return mayBeStale ? "stale" : "up";
}
