/** Lists a stopped store's peers from its region records and raft log, classified as its next startup would. */
import { RheaError } from "@rhea/common";
import { loadSessions } from "../peers/load-regions.js";
import { planStartup, type GroupLog, type StartupAction } from "../peers/startup-plan.js";
import { REGION_RANGE, applyStateKey, sequenceOfKey } from "../format/keys.js";
import { decodeApplyState, decodeRegionRecord, type RegionRecord } from "../format/region-record.js";
import type { KvEngine } from "../kv/engine.js";
import { missingMergeTombstone } from "../merge/merges.js";
import { openBatchMarkers } from "../overlay/batch-markers.js";
import type { StoredRegion } from "../region/replicated-state.js";
import type { Findings } from "./findings.js";

/** What the log has of a group. */
export type LoggedGroup = Omit<GroupLog, "entries">;

/** One region that a stopped store has or had a peer of. */
export interface StoppedRegion {
  readonly regionId: number;
  /** 0 if neither the record nor the log has the ID. */
  readonly peerId: number;
  /**
   * `awaiting`: it has no data yet. `landing`: a snapshot was replacing its data, and the next start completes that.
   */
  readonly state: "live" | "awaiting" | "landing" | "removed" | "damaged";
  /** The cause, if the replica is damaged. */
  readonly why?: string;
  readonly record?: RegionRecord | undefined;
  readonly applied?: StoredRegion["applied"] | undefined;
  readonly log?: LoggedGroup | undefined;
}

const STORE = { kind: "store" } as const;

/**
 * Lists all by id, and adds what is wrong with them to `findings`. `groups` undefined: the log is unavailable, and is
 * assumed to match the data.
 */
export async function readRegions(
  kv: KvEngine,
  groups: readonly LoggedGroup[] | undefined,
  findings: Findings,
): Promise<StoppedRegion[]> {
  const { stored, unreadable } = await readRecords(kv, findings);
  const markers = await findings.attempt(STORE, "a marker of the engine's batches", () => openBatchMarkers(kv));
  const logs: GroupLog[] = [];
  for (const group of groups ?? stored.map(assumedLog)) {
    const what = `the tombstone of region ${group.groupId}`;
    const lifecycle = (await findings.attempt(STORE, what, () => missingMergeTombstone(kv, group))) ?? group.lifecycle;
    logs.push({ ...group, lifecycle, entries: () => [] });
  }
  const logOf = new Map(groups?.map((group) => [group.groupId, group]));
  const regions = new Map<number, StoppedRegion>();
  for (const { groupId: regionId, lifecycle } of logs)
    if (lifecycle.state === "destroyed")
      regions.set(regionId, { regionId, peerId: lifecycle.peerId, state: "removed" });
  for (const recovery of planStartup(stored, logs, markers?.check ?? { kind: "whole" })) {
    const region = toStoppedRegion(recovery, logOf);
    regions.set(region.regionId, region);
    if (region.why !== undefined && !unreadable.has(region.regionId))
      findings.add({ kind: "region", id: region.regionId }, region.why);
  }
  for (const [regionId, record] of unreadable) {
    const peerId = record?.peerId ?? logOf.get(regionId)?.lifecycle.peerId ?? 0;
    regions.set(regionId, { regionId, peerId, state: "damaged", why: "its records cannot be read", record });
  }
  return [...regions.values()]
    .map((region) => ({ ...region, log: logOf.get(region.regionId) }))
    .sort((a, b) => a.regionId - b.regionId);
}

/** Damage in any of these records prevents the whole store from starting. */
async function readRecords(kv: KvEngine, findings: Findings) {
  const stored: StoredRegion[] = [];
  const unreadable = new Map<number, RegionRecord | undefined>();
  await findings.scan(STORE, kv, REGION_RANGE, async ({ key, value }) => {
    const regionId = sequenceOfKey(key);
    const read = <T>(what: string, decode: () => T | Promise<T>) =>
      findings.attempt(STORE, `${what} of region ${regionId}`, decode);
    const record = await read("the record", () => ownRecord(regionId, value));
    const applied = await read("the apply state", () => decodeApplyState(present(kv.get(applyStateKey(regionId)))));
    const sessions = await read("a session", () => loadSessions(kv, regionId));
    if (record && applied && sessions) stored.push({ record, applied, sessions });
    else unreadable.set(regionId, record);
  });
  return { stored, unreadable };
}

/** The checksum of a record does not cover its key. */
function ownRecord(regionId: number, row: Buffer): RegionRecord {
  const record = decodeRegionRecord(row);
  if (record.descriptor.regionId === regionId) return record;
  throw new RheaError("CORRUPTION", `it describes region ${record.descriptor.regionId}`);
}

function present(row: Buffer | undefined): Buffer {
  if (row === undefined) throw new RheaError("CORRUPTION", "it is missing");
  return row;
}

function assumedLog({ record: { descriptor, peerId }, applied: { index, term } }: StoredRegion): LoggedGroup {
  const place = { truncatedIndex: index, lastIndex: index, hardState: { term, vote: 0, commit: index } };
  return { groupId: descriptor.regionId, lifecycle: { state: "live", peerId }, pendingInstall: undefined, ...place };
}

function toStoppedRegion(recovery: StartupAction, logOf: ReadonlyMap<number, LoggedGroup>): StoppedRegion {
  const data = { record: recovery.stored?.record, applied: recovery.stored?.applied };
  if (recovery.kind === "fault") {
    const { regionId, peerId } = recovery.group;
    return { regionId, peerId, state: "damaged", why: recovery.reason, ...data };
  }
  if (recovery.kind === "await")
    return { regionId: recovery.regionId, peerId: recovery.peerId, state: "awaiting", ...data };
  const { record, applied } = recovery.stored;
  const region = { regionId: record.descriptor.regionId, peerId: record.peerId, ...data };
  if (recovery.kind === "finishDestroy" || recovery.kind === "drop") return { ...region, state: "removed" };
  if (recovery.kind !== "start") return { ...region, state: "live" };
  if (recovery.unfinished === "snapshot") return { ...region, state: "landing" };
  const truncatedIndex = logOf.get(region.regionId)?.truncatedIndex ?? 0;
  if (applied.index >= truncatedIndex) return { ...region, state: "live" };
  return {
    ...region,
    state: "damaged",
    why: `its data ends at entry ${applied.index}, and its log begins after ${truncatedIndex}`,
  };
}
