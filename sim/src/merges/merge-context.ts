/**
 * Building blocks of merge scenarios: current region descriptors, the phases of a merge, and operation steps sent to a
 * leader without PD.
 *
 * A target region absorbs an adjacent source. The target logs a reservation, the source logs a prepare and freezes, and
 * the target logs the commit. A merge that is refused or rolled back instead is `takenBack`. The async functions here
 * advance virtual time, so only a simulation's main flow may call them, one at a time.
 */
import { isInRange } from "@rhea/common";
import type { Pd } from "@rhea/pd";
import { Command, CommandKind, EntryPayload, StepKind, type OperationStepInit } from "@rhea/proto";
import { descriptorToProto, type RegionDescriptor } from "@rhea/store";
import type { Entry, SimStore } from "../world/sim-store.js";
import type { SmallCluster } from "../world/small-cluster.js";
import { leaders } from "../world/invariants.js";

/** `asked`: PD has accepted it. The others: a first store is about to apply that command. */
export const MERGE_PHASES = ["asked", "reserved", "prepared", "committed"] as const;
export type MergePhase = (typeof MERGE_PHASES)[number] | "takenBack";

const KINDS: Partial<Record<number, MergePhase>> = {
  [CommandKind.CMD_MERGE_RESERVE]: "reserved",
  [CommandKind.CMD_MERGE_PREPARE]: "prepared",
  [CommandKind.CMD_MERGE_COMMIT]: "committed",
  [CommandKind.CMD_MERGE_REFUSE]: "takenBack",
  [CommandKind.CMD_MERGE_ROLLBACK]: "takenBack",
};
const POLL_MS = 20;

/** Observes merge commands as stores apply them. */
export class MergeObserver {
  /** `node/region`, where a store has applied a commit from its log. */
  readonly commits = new Set<string>();
  listener: ((phase: MergePhase, store: SimStore) => void) | undefined;

  readonly onEntries = (store: SimStore, regionId: number, entries: readonly Entry[]): void => {
    for (const { type, data } of entries) {
      if (type !== "normal" || data.length === 0) continue;
      // The first byte is the format version.
      for (const bytes of EntryPayload.decode(data.subarray(1)).commands) {
        const phase = KINDS[Command.decode(bytes).kind];
        if (phase === "committed") this.commits.add(`${store.node}/${regionId}`);
        if (phase !== undefined) this.listener?.(phase, store);
      }
    }
  };
}

export interface MergeContext extends SmallCluster {
  readonly observer: MergeObserver;
}

/** Two neighbours, as they were when the scenario began. */
export interface Pair {
  readonly source: RegionDescriptor;
  readonly target: RegionDescriptor;
}

/** Regions that have a leader, in key order. */
export const regionsOf = ({ stores }: SmallCluster): RegionDescriptor[] =>
  leaders(stores()).map(({ descriptor }) => descriptor);

export const areNeighbours = (a: RegionDescriptor, b: RegionDescriptor): boolean =>
  (a.end !== "" && a.end === b.start) || (b.end !== "" && b.end === a.start);

export function leaderOf({ stores }: SmallCluster, { regionId }: RegionDescriptor): SimStore | undefined {
  return stores().find(({ engine }) => engine?.region(regionId)?.isLeader === true);
}

/** The region as its leader has it now, or as it was. */
export function currentDescriptor(cluster: SmallCluster, region: RegionDescriptor): RegionDescriptor {
  return leaderOf(cluster, region)?.engine?.region(region.regionId)?.descriptor ?? region;
}

export const pdOf = ({ members }: SmallCluster): Pd["leading"] => members[0]?.leading;

/** Advances virtual time until the condition holds, for at most `limitMs`. Returns whether it does. */
export async function waitFor(
  { queue, violations }: SmallCluster,
  limitMs: number,
  condition: () => boolean,
): Promise<boolean> {
  for (const endMs = queue.nowMs + limitMs; !condition();) {
    if (queue.nowMs >= endMs || violations.length > 0) return false;
    await queue.runUntil(queue.nowMs + POLL_MS);
  }
  return true;
}

/** Advances time until `call` settles, and settles as it does. Throws after `limitMs`, or at a violation. */
export async function finishCall<T>(cluster: SmallCluster, limitMs: number, call: Promise<T>): Promise<T> {
  let isSettled = false;
  void Promise.allSettled([call]).then(() => (isSettled = true));
  if (await waitFor(cluster, limitMs, () => isSettled)) return call;
  throw cluster.violations[0] ?? new Error(`a call did not end within ${limitMs} ms`);
}

/** Whether, on this store, the target has the source's keys. */
export function hasMerged(store: SimStore | undefined, { source, target }: Pair): boolean {
  const now = store?.engine?.region(target.regionId)?.descriptor;
  return now !== undefined && isInRange(source.start, now.start, now.end);
}

/** Asks PD until it accepts; `onAccepted` runs then. False if it did not within two seconds. */
export async function retryUntilAccepted(
  cluster: SmallCluster,
  call: () => Promise<unknown>,
  onAccepted?: () => void,
): Promise<boolean> {
  let state = "refused" as "asking" | "refused" | "accepted";
  return waitFor(cluster, 2_000, () => {
    if (state !== "refused") return state === "accepted";
    state = "asking";
    call().then(
      () => {
        state = "accepted";
        onAccepted?.();
      },
      () => cluster.later(100, 100, () => (state = "refused")),
    );
    return false;
  });
}

/** Has PD split at the key. Says whether it is there. */
export async function splitAt(cluster: SmallCluster, splitKey: string): Promise<boolean> {
  const isDone = () => regionsOf(cluster).some(({ start }) => start === splitKey);
  const holder = () => regionsOf(cluster).findLast(({ start }) => start < splitKey)?.regionId ?? 0;
  await retryUntilAccepted(cluster, () => cluster.admin.addOperation({ kind: "split", regionId: holder(), splitKey }));
  return waitFor(cluster, 2_000, isDone);
}

/**
 * Sends a step that PD's current leader does not know, like a delayed one from a former leader. Its epoch is current,
 * so only the stores' own checks can refuse it.
 */
export function sendStepDirectly(cluster: SmallCluster, region: RegionDescriptor, step: OperationStepInit): boolean {
  const [pd, leader] = [pdOf(cluster), leaderOf(cluster, region)];
  const operationId = pd?.ids.take(1);
  if (pd === undefined || leader === undefined || operationId === undefined) return false;
  pd.sessions.sendStep(leader.storeId, {
    ...step,
    operationId,
    regionId: region.regionId,
    epoch: currentDescriptor(cluster, region).epoch,
  });
  return true;
}

export function mergeDirectly(cluster: SmallCluster, { source, target }: Pair): boolean {
  return sendStepDirectly(cluster, target, {
    kind: StepKind.MERGE,
    source: descriptorToProto(currentDescriptor(cluster, source)),
  });
}
