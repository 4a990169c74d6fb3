/**
 * A region's fence stops its clients and its background writes while the cluster is not the primary
 * (docs/internals/standby.md). It is replicated, so no replica serves a linearizable read or a write after it is set.
 */
import { EMPTY_BYTES, RheaError } from "@rhea/common";
import { Fence, FenceMode, type Command } from "@rhea/proto";
import type { RegionFence } from "../../format/region-record.js";
import type { Region } from "../region.js";
import type { StateChange } from "../apply/outcome.js";
import { writeRevision } from "../apply/write-revision.js";
import { restartedKeyspaceRows } from "./keyspace-times.js";

/** The error for an agent's command that another has overtaken. */
export function supersededError({ regionId, fence }: Region, generation: number): RheaError {
  const why = `its fence is at generation ${fence?.generation ?? 0}, not ${generation}`;
  return new RheaError("OPERATION_REFUSED", `region ${regionId}: ${why}: is another backup agent running?`, {
    details: { regionId },
  });
}

/** Changes nothing. Throws CORRUPTION. */
export async function prepareFence(region: Region, command: Command): Promise<RheaError | StateChange> {
  const { generation, mode, record, expectedGeneration } = Fence.decode(command.value ?? EMPTY_BYTES);
  const before = region.fence ?? { generation: 0, mode: FenceMode.FENCE_OPEN };
  if (generation < before.generation) return supersededError(region, generation);
  if (record !== null) {
    if (expectedGeneration !== before.generation) return supersededError(region, expectedGeneration);
    return (state) => state.setFence({ ...before, generation, record });
  }
  const rows = region.isFenced && mode === FenceMode.FENCE_OPEN ? await restartedKeyspaceRows(region) : [];
  return (state) => {
    state.setFence({ ...before, generation, mode });
    if (mode === before.mode) return;
    // Mirrored rows skip the changes in between, so no watch may continue across them.
    if (mode === FenceMode.FENCE_MIRROR) region.changes.discard();
    if (rows.length > 0) writeRevision(region, state, rows);
    region.context.keyspaces.reconcile(region);
    region.watchWaits.wakeAll();
    region.lockWaits.wakeAll();
    region.reservations.wakeAll();
    region.intentWaits.wake();
  };
}

/** Modes differ only while the agent changes them, and its command for the other range then reaches the merged one. */
export function mergedFence(a: RegionFence | undefined, b: RegionFence | undefined): RegionFence | undefined {
  if (a === undefined && b === undefined) return undefined;
  const [mode, other] = [a?.mode ?? FenceMode.FENCE_OPEN, b?.mode ?? FenceMode.FENCE_OPEN];
  return {
    generation: Math.max(a?.generation ?? 0, b?.generation ?? 0),
    mode: mode === other ? mode : FenceMode.FENCE_CLOSED,
    record: a?.record ?? b?.record,
  };
}
