/** Scheduling limits: concurrent operations per kind, and a per-store rate limit on adding and removing peers. */
import { TokenBucket } from "@rhea/common";
import type { ClusterSettings } from "../cluster/index.js";
import type { OperationKind, Proposal } from "../operations/index.js";
import { SCHEDULERS } from "./schedulers/index.js";

/** Peers that one store may gain or lose in a burst, and per second after that. */
const STORE_BURST = 64;
const STORE_RATE_PER_S = 8;

/** How many operations of a kind may run at once. */
export function limitOf(kind: OperationKind, settings: ClusterSettings): number {
  if (kind === "merge") return Math.min(settings.mergeLimit, settings.operationLimit);
  // Each transfer waits for the slow store, so a few at a time would take minutes.
  if (kind === "evict-slow-store") return settings.slowStoreEvictLimit;
  const own =
    kind === "better-place"
      ? settings.regionBalanceLimit
      : SCHEDULERS.find((one) => one.kind === kind)?.limit(settings);
  return Math.min(own ?? Infinity, settings.operationLimit);
}

/**
 * Limits the operations that PD made itself. Requested operations and the splits that place keyspaces do not pass here.
 */
export class OperationLimiter {
  /** By store. */
  readonly #buckets = new Map<number, TokenBucket>();

  /** Whether the proposal may start. If so, it takes a token from each store that gains or loses a peer. */
  tryAcquire(proposal: Proposal, running: number, settings: ClusterSettings, nowMs: number): boolean {
    if (running >= limitOf(proposal.kind, settings)) return false;
    const stores = new Set<number>();
    for (const step of proposal.steps) {
      if (step.kind === "addLearner" || step.kind === "removePeer") stores.add(step.storeId);
    }
    for (const storeId of stores) if (this.#bucket(storeId).balance(nowMs) < 1) return false;
    for (const storeId of stores) this.#bucket(storeId).take(1, nowMs);
    return true;
  }

  #bucket(storeId: number): TokenBucket {
    const bucket =
      this.#buckets.get(storeId) ?? new TokenBucket({ burst: STORE_BURST, msPerToken: 1_000 / STORE_RATE_PER_S });
    this.#buckets.set(storeId, bucket);
    return bucket;
  }
}
