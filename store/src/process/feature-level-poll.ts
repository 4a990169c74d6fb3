/**
 * Raises the feature level (the cluster version) in a static cluster without PD, by polling the other stores for the
 * level that they support.
 */
import { callOnce, type Net, type Scheduler } from "@rhea/common";
import { FEATURE_LEVEL, KvMethods } from "@rhea/proto";
import type { StoreEngine } from "../base/api.js";
import type { FakePd } from "./fake-pd.js";

export interface FeatureLevelPollOptions {
  readonly net: Net;
  readonly scheduler: Scheduler;
  readonly engine: StoreEngine;
  readonly clusterId: number;
  /** All stores of the cluster, this one among them. */
  readonly stores: FakePd["stores"];
}

const ROUND_MS = 1_000;
const CALL_MS = 1_000;

/**
 * Asks every other store until all that are listed run and support this build's level, then raises the engine's. One
 * that is down or older holds it back: a rolling upgrade writes nothing new before its last store is up. Returns how to
 * stop.
 */
export function startFeatureLevelPoll(options: FeatureLevelPollOptions): () => void {
  const { scheduler, engine, stores } = options;
  let isClosed = false;
  const round = async (): Promise<void> => {
    const others = stores.filter(({ storeId }) => storeId !== engine.storeId);
    const levels = await Promise.all(others.map((store) => fetchLevel(options, store)));
    if (isClosed) return;
    if (levels.every((level) => level >= FEATURE_LEVEL)) await engine.raiseFeatureLevel(FEATURE_LEVEL);
    else scheduler.setTimer(ROUND_MS, next);
  };
  const next = (): void => {
    if (isClosed || engine.featureLevel >= FEATURE_LEVEL) return;
    // Only the key-value engine can fail here, which stops the process.
    round().catch(() => undefined);
  };
  next();
  return () => {
    isClosed = true;
  };
}

/** The level that a store reports; 0 if it does not answer. */
async function fetchLevel(
  { net, clusterId }: FeatureLevelPollOptions,
  { storeId, address }: FakePd["stores"][number],
): Promise<number> {
  try {
    const { stores } = await callOnce(net, address, KvMethods.Routes, { limit: 1, clusterId }, CALL_MS);
    return stores.find((store) => store.storeId === storeId)?.featureLevel ?? 0;
  } catch {
    return 0; // asked again
  }
}
