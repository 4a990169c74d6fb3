/** Pins a region's replicated state at one applied index, for raft snapshots and replica consistency checks. */
import { InvariantError } from "@rhea/common";
import type { ConfState } from "@rhea/raft";
import type { RegionDescriptor } from "../format/descriptor.js";
import {
  LOCAL_RANGE,
  USER_NAMESPACES,
  applyStateKey,
  namespaceRange,
  regionKey,
  rowRanges,
  sessionRange,
} from "../format/keys.js";
import type { MergeState } from "../format/merge-state.js";
import {
  decodeApplyState,
  decodeRegionRecord,
  type ApplyState,
  type Recording,
  type RegionFence,
} from "../format/region-record.js";
import { inSlicesAhead, type KvEngine, type KvEntry, type KvRange, type KvSnapshot } from "../kv/engine.js";

/** Rows asked of the engine at a time. */
const SLICE_ROWS = 512;

/** A region's state in an engine snapshot. */
export interface StoredState {
  readonly descriptor: RegionDescriptor;
  readonly confState: ConfState;
  readonly applied: ApplyState;
  readonly mergeState?: MergeState | undefined;
  readonly fence?: RegionFence | undefined;
  /** Where its sessions lie in the engine. */
  readonly sessions: KvRange;
  /** The location of the changelog. Replicas truncate it independently, so it is not compared. */
  readonly recording?: Recording | undefined;
}

/** A state with the engine snapshot that holds it, to be closed by whoever has it. */
export interface PinnedState extends StoredState {
  readonly snapshot: KvSnapshot;
}

/** Where replicated rows lie: a namespace of user keys, or the region's sessions. */
export type RowSection = (typeof USER_NAMESPACES)[number] | "sessions";

/** Some rows of one place, in key order. */
export interface RowSlice {
  readonly section: RowSection;
  readonly rows: readonly KvEntry[];
}

/** Which region's state is pinned, and in which engine. */
interface PinnedRegion {
  readonly regionId: number;
  readonly context: { readonly kv: KvEngine };
}

/**
 * Pins a region's state as the engine has it. Flush the overlay first, so that it includes what was applied. No
 * snapshot install or range deletion may be running, because those change rows ahead of the stored applied index. It
 * must not await before it takes the snapshot, because one of those could begin after the caller has checked.
 */
export async function pinState({ context, regionId }: PinnedRegion): Promise<PinnedState> {
  const records = context.kv.snapshot([LOCAL_RANGE]);
  try {
    const record = records.get(regionKey(regionId));
    const state = records.get(applyStateKey(regionId));
    if (record === undefined || state === undefined) {
      throw new InvariantError(`region ${regionId}: no records in the engine after a flush`);
    }
    const { descriptor, confState, recording, mergeState, fence } = decodeRegionRecord(record);
    const applied = decodeApplyState(state);
    // Nothing was awaited, so both snapshots show the same state.
    const snapshot = context.kv.snapshot([LOCAL_RANGE, ...rowRanges(descriptor)]);
    return { descriptor, confState, recording, mergeState, fence, applied, sessions: sessionRange(regionId), snapshot };
  } finally {
    void records.close();
  }
}

/**
 * Scans all replicated rows, by namespace and then by key. The caller should yield between slices. Replica digests hash
 * the rows in this order, so changing it needs a new digest format (`verify/digest.ts`).
 */
export async function* slicesOf(
  snapshot: KvSnapshot,
  { descriptor: { start, end }, sessions }: Pick<StoredState, "descriptor" | "sessions">,
): AsyncGenerator<RowSlice> {
  const sections = USER_NAMESPACES.map((section) => ({ place: section, range: namespaceRange(section, start, end) }));
  for (const { place: section, range } of [...sections, { place: "sessions" as const, range: sessions }]) {
    for await (const rows of inSlicesAhead(snapshot.iterate(range), SLICE_ROWS)) yield { section, rows };
  }
}
