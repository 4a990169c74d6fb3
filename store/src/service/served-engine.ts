/** What the service for clients uses of the store's engine. */
import type { RheaError } from "@rhea/common";
import type { AdmissionController } from "@rhea/common/admission";
import type { StoreEngine } from "../base/api.js";
import type { EngineCounters } from "../base/counters.js";
import type { RestoreGate } from "../base/restore-gate.js";
import type { Region } from "../region/region.js";
import type { Pins } from "../region/snapshot-reads/pins.js";
import type { CutCoordinator } from "../snapshot-reads/cut-coordinator.js";
import type { TransactionCoordinator } from "../transactions/coordinator.js";
import type { WriteThrottle } from "./write-throttle.js";

/** The engine as streams and routes see it. */
export interface ServedEngine extends Pick<StoreEngine, "storeId" | "host" | "regions"> {
  readonly writeThrottle: WriteThrottle;
  readonly counters: EngineCounters;
  readonly transactions: TransactionCoordinator;
  readonly pins: Pins;
  readonly readCuts: CutCoordinator;
  readonly admission: AdmissionController;
  readonly isClosing: boolean;
  readonly restoreGate: Pick<RestoreGate, "isClosed" | "restoreEpochs" | "awaitsCheck" | "isRaisingCounters">;
  readonly isFenced: boolean;
  readonly featureLevel: number;
  /** `errorFor`: what to answer for a region that was merged away, if this store knows its successors. */
  readonly merges: { errorFor(regionId: number): RheaError | undefined };
  /** The region itself; undefined if it has no peer here. */
  internal(regionId: number): Region | undefined;
}
