/** Random faults at both sites. `site-agents.ts` has those that are aimed at the agents. */
import { waitFor } from "../merges/merge-context.js";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { WHOLE_CLUSTER_FAULTS } from "../world/cluster-faults.js";
import { powerFailure, restartAll } from "../world/sim-cluster.js";
import { STORE_FAULTS } from "../world/store-faults.js";
import type { Site, Sites } from "./sites.js";

function bucketOutage({ agents, random, later, count }: Site): void {
  const ratio = random.pick([0.25, 1, 2]);
  agents.failureRatio += ratio;
  later(200, 1_500, () => (agents.failureRatio -= ratio));
  count("bucketOutage");
}

const FAULTS = { ...STORE_FAULTS, ...ADMIN_FAULTS, ...WHOLE_CLUSTER_FAULTS, restartAll, powerFailure, bucketOutage };
const WEIGHTED_FAULTS = [
  ...["split", "split", "split", "split", "merge", "merge", "merge", "merge", "transfer", "transfer", "move", "move"],
  ...["crash", "kill", "partition", "pause", "reset", "clockJump", "pdDown", "restartAll", "powerFailure"],
  ...["bucketOutage", "bucketOutage", "bucketOutage"],
] as const;

/** Injects faults for `limitMs`, or until `isDone`. Each ends by itself, possibly later. */
export async function runFaults(sites: readonly [Site] | Sites, limitMs: number, isDone = () => false): Promise<void> {
  const [{ queue, random, violations }] = sites;
  for (const endMs = queue.nowMs + limitMs; queue.nowMs < endMs && violations.length === 0;) {
    // Roles change within a few hundred milliseconds, which evenly spread faults would mostly miss.
    const isChanging = sites.some(({ agents }) => ["Demoting", "Promoting"].includes(agents.status?.role ?? ""));
    if (await waitFor(sites[0], random.between(10, 50), isDone)) return;
    if (!random.chance(isChanging ? 0.1 : 0.04)) continue;
    const [site, fault] = [random.pick(sites), random.pick(WEIGHTED_FAULTS)];
    site.logger.log("info", `fault ${fault}`);
    FAULTS[fault](site);
  }
}
