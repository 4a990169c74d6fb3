/**
 * Applies a merge commit on one store: the target region takes over its frozen neighbour, the source, in one atomic
 * engine batch.
 */
import { RheaError, sleep } from "@rhea/common";
import { applyStateKey, mergedKey, regionKey } from "../../format/keys.js";
import type { MergeAttempt } from "../../format/merge-state.js";
import type { MergeTombstone } from "../../format/merge-record.js";
import { encodeJsonRecord } from "../../format/region-record.js";
import type { KvEntry } from "../../kv/engine.js";
import { totalOf } from "../../overlay/key-sample.js";
import { checkNoOverlap, checkSameKeys } from "../invariants.js";
import type { Region } from "../region.js";
import { mergedFence } from "../standby/fence.js";
import type { Outcome } from "../apply/outcome.js";
import type { ReplicatedState } from "../replicated-state.js";
import { shiftedRows } from "./shift-expiry.js";
import { isInAttempt, mergedDescriptor } from "./rules.js";

const POLL_MS = 20;
/**
 * The source's prepare was durable before the commit was proposed. It may still be replaying, but no peer can resend
 * it, so the wait is bounded.
 */
const TIMEOUT_MS = 10_000;

/**
 * Prepares a commit that the log has accepted. Throws, with nothing changed, where the
 * source's replica on this store is missing or cannot be trusted: this replica of the target is then replaced.
 */
export async function prepareAbsorb(target: Region, merge: MergeAttempt, respond: () => void): Promise<Outcome> {
  const source = await frozenSource(target, merge);
  const shiftMs = target.time.timestamp - source.time.timestamp;
  const rows = await shiftedRows(source, shiftMs).catch((error: unknown) => {
    // An engine that is short of disk space ends all of its snapshots. The source is frozen, and can be read again.
    if (RheaError.from(error).code !== "SNAPSHOT_EXPIRED") throw error;
    return sleep(target.context.env.scheduler, POLL_MS);
  });
  if (rows === undefined) return prepareAbsorb(target, merge, respond);
  return {
    // A snapshot of the same frozen state may have begun to install meanwhile.
    whenReady: () => (isReady(target, source, merge) ? undefined : frozenSource(target, merge)),
    change: (state) => {
      takeState(target, state, source, shiftMs, rows);
      endSource(target, source);
    },
    respond: () => {
      target.context.merges.onMerged(source);
      respond();
    },
  };
}

function isReady(target: Region, source: Region, merge: MergeAttempt): boolean {
  const isIdle = source.exclusive === undefined && source.unfinished !== "snapshot";
  return target.state === "live" && isHealthy(source) && isIdle && isInAttempt(source.mergeState, merge, "frozen");
}

const isHealthy = ({ state, fault }: Region): boolean => state === "live" && fault === undefined;

async function frozenSource(target: Region, merge: MergeAttempt): Promise<Region> {
  const { env, ranges, merges, storeId } = target.context;
  const details = { regionId: target.regionId };
  for (let waitedMs = 0; ;) {
    const holder = ranges.find(merge.source.start);
    const source = holder?.regionId === merge.source.regionId ? holder : undefined;
    if (source !== undefined && isReady(target, source, merge)) return source;
    if (target.state === "destroyed" || merges.isClosed)
      throw new RheaError("SHUTTING_DOWN", `region ${target.regionId}: its peer is stopping`, { details });
    if (source === undefined || !isHealthy(source) || waitedMs >= TIMEOUT_MS) {
      const what = `it cannot take over region ${merge.source.regionId}, which has no sound replica on store ${storeId}`;
      throw new RheaError("CORRUPTION", `region ${target.regionId}: ${what}; this peer must be replaced`, { details });
    }
    if (source.exclusive === undefined) waitedMs += POLL_MS;
    await sleep(env.scheduler, POLL_MS);
  }
}

function takeState(
  target: Region,
  state: ReplicatedState,
  source: Region,
  shiftMs: number,
  rows: readonly KvEntry[],
): void {
  const { descriptor, size } = target;
  const merged = mergedDescriptor(descriptor, source.descriptor);
  checkSameKeys(merged, [descriptor, source.descriptor]);
  checkNoOverlap(target.context.ranges, merged, [target, source]);
  for (const { key, value } of rows) {
    target.context.overlay.put(key, value);
    target.context.expiryIndexes.onWrite(target, key, value);
  }
  state.intents.include(source.intents, source.descriptor);
  state.policies.include(source.policies.slice(source.descriptor), source.descriptor);
  state.sequenceFloor = Math.max(target.sequenceFloor, source.sequenceFloor);
  if ((source.historyClock?.timeMs ?? 0) > (target.historyClock?.timeMs ?? 0)) state.historyClock = source.historyClock;
  target.watchWaits.wakeAll();
  // The revision of a key's region must never decrease: versions, fencing tokens and range tombstones rely on it.
  state.revision = Math.max(target.revision, source.revision) + 1;
  target.changes.absorb(descriptor, { range: source.descriptor, recording: source.changes.stored(), shiftMs });
  state.sessions.absorb(
    descriptor,
    { range: source.descriptor, sessions: source.sessions, shiftMs },
    target.time.timestamp,
  );
  state.setFence(mergedFence(target.fence, source.fence));
  state.setMergeState(undefined);
  state.setDescriptor(merged);
  size.reset(totalOf([size, source.size]), size.isSampled && source.size.isSampled);
}

/** Writes the source's tombstone. Its rows now belong to the target, so they are neither retained nor cleared. */
function endSource(target: Region, source: Region): void {
  const { overlay, ranges } = target.context;
  const { regionId } = source;
  const tombstone: MergeTombstone = { source: source.descriptor, into: target.regionId };
  source.onAbsorbed();
  ranges.delete(source);
  overlay.forget(source);
  overlay.put(regionKey(regionId), undefined);
  overlay.put(applyStateKey(regionId), undefined);
  overlay.put(mergedKey(regionId), encodeJsonRecord(tombstone));
  overlay.attributeTo(regionId);
  // As in a split, a lost engine batch of the source must mark the target as corrupt too.
  overlay.markSplit(target.regionId, regionId);
}
