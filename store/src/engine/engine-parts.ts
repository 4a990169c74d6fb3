/**
 * The parts that `openEngine` creates once per store and that all regions share. `options.kv` hides the rows under
 * range tombstones, and lacks the applied writes that are still in `overlay`.
 */
import type { RheaError } from "@rhea/common";
import type { RaftLog } from "@rhea/raft";
import type { KeySample } from "../overlay/key-sample.js";
import type { Overlay } from "../overlay/overlay.js";
import type { StoreEngineOptions, StoreLimits } from "../base/api.js";
import type { EngineCounters } from "../base/counters.js";
import type { ActiveFeatureLevel } from "../base/feature-level.js";
import type { FlushQueue } from "../base/flush-queue.js";
import type { FilteredKv } from "../tombstones/filtered-kv.js";

/** What `StoreEngineCore` is built from. */
export interface EngineParts {
  readonly options: StoreEngineOptions & { readonly kv: FilteredKv };
  readonly limits: StoreLimits;
  readonly log: RaftLog;
  /**
   * The last log frame that is reported to other stores as durable. With `noteFoundFrame` it stays fixed until this
   * process takes part in raft, or a stale disk would look current.
   */
  readonly durableFrame: () => number | undefined;
  readonly overlay: Overlay;
  readonly sample: KeySample;
  readonly level: ActiveFeatureLevel;
  readonly counters: EngineCounters;
  /** Flushes responses once per event-loop iteration. */
  readonly replies: FlushQueue;
  /** Reports an error that must stop the process. Only the first call has an effect. */
  readonly fatal: (error: RheaError) => void;
}
