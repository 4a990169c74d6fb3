/** The store dependencies of the region merge code, and its helper for proposing merge commands. */
import { MergeAttempt as WireAttempt, type CommandKind } from "@rhea/proto";
import type { RaftLog } from "@rhea/raft";
import type { RegionFault, StoreEngineOptions } from "../base/api.js";
import type { PeerDestroyer } from "../peers/peer-destroyer.js";
import type { RangeIndex } from "../base/range-index.js";
import { execute } from "../region/region-handle.js";
import type { MergeAttempt } from "../format/merge-state.js";
import { attemptToProto } from "../format/merge-record.js";
import type { Overlay } from "../overlay/overlay.js";
import type { Region } from "../region/region.js";

export interface MergeStore {
  readonly options: StoreEngineOptions;
  readonly log: RaftLog;
  readonly overlay: Overlay;
  readonly level: { readonly level: number };
  readonly destroyer: PeerDestroyer;
  readonly ranges: RangeIndex<Region>;
  readonly regions: ReadonlyMap<number, Region>;
  /** Peers that the log knows, and of which there are no records. */
  readonly orphans: Map<number, RegionFault>;
  isClosing(): boolean;
}

/**
 * Replicates a command of a merge through a peer that leads. Rejects with OPERATION_REFUSED where the log does not
 * accept it, and as any write does.
 */
export async function propose(region: Region, kind: CommandKind, merge: MergeAttempt): Promise<void> {
  await execute(region, { kind, value: WireAttempt.encode(attemptToProto(merge)).finish() });
}
