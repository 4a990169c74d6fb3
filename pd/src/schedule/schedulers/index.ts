/** The schedulers, in the order in which the planner runs them. */
import type { ClusterScheduler } from "../context.js";
import { keyspaceLeadersScheduler, keyspacePeersScheduler } from "./balance-keyspaces.js";
import { balanceLeadersScheduler } from "./balance-leaders.js";
import { balanceRegionsScheduler } from "./balance-regions.js";
import { evictLeadersScheduler } from "./evict-leaders.js";
import { evictSlowStoresScheduler } from "./evict-slow-stores.js";
import { hotReadScheduler, hotWriteScheduler } from "./hot-regions.js";
import { scatterScheduler } from "./scatter.js";

/**
 * A region that one scheduler moves is busy for the later ones, so evictions come first, and general balancing last.
 */
export const SCHEDULERS: readonly ClusterScheduler[] = [
  evictLeadersScheduler,
  evictSlowStoresScheduler,
  hotWriteScheduler,
  hotReadScheduler,
  scatterScheduler,
  keyspaceLeadersScheduler,
  keyspacePeersScheduler,
  balanceLeadersScheduler,
  balanceRegionsScheduler,
];
