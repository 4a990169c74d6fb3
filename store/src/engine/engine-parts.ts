import type { RheaError } from "@rhea/common";
import type { RaftLog } from "@rhea/raft";
import type { Overlay } from "../overlay/overlay.js";
import type { StoreEngineOptions, StoreLimits } from "./api.js";
import type { EngineCounters } from "./counters.js";
import type { LevelInForce } from "./feature-level.js";
import type { TurnQueue } from "./turn-queue.js";

/** What `StoreEngineCore` is built from. */
export interface EngineParts {
  readonly options: StoreEngineOptions;
  readonly limits: StoreLimits;
  readonly log: RaftLog;
  /** Up to which frame others are told that the log is durable. */
  readonly durableFrame: () => number | undefined;
  readonly overlay: Overlay;
  readonly level: LevelInForce;
  readonly counters: EngineCounters;
  /** Replies leave once per turn through this queue. */
  readonly replies: TurnQueue;
  readonly fatal: (error: RheaError) => void;
}
