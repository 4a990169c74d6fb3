/** What the service for clients uses of the store's engine. */
import type { StoreEngine } from "../engine/api.js";
import type { EngineCounters } from "../engine/counters.js";
import type { Region } from "../region/region.js";

/** The engine as streams and routes see it. */
export interface ServedEngine extends Pick<StoreEngine, "storeId" | "host" | "regions"> {
  readonly counters: EngineCounters;
  readonly isClosing: boolean;
  /** The region itself; undefined if it has no peer here. */
  internal(regionId: number): Region | undefined;
}
