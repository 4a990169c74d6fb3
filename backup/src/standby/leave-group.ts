/**
 * Makes a copy of a member's volumes, which has got a cluster ID of its own, an independent cluster. Its data has the
 * original's record, so nothing here may be published: the group would take it for the original's.
 */
import { FenceMode } from "@rhea/proto";
import type { Follower } from "./follower.js";
import { refusal, type LocalSite } from "./local-site.js";
import { beginFailover, finishPromotion } from "./promotion.js";
import type { RoleOptions } from "./role-options.js";

/** The record is deleted last, so it can be repeated. */
export async function leaveGroup(site: LocalSite, follower: Follower, options: RoleOptions): Promise<void> {
  const { clusterId, role, applying } = site.record;
  if (options.isStandby === true && options.isDrill !== true)
    throw refusal(
      "OPERATION_REFUSED",
      `this cluster is a copy of cluster ${clusterId}, and no member of its pair: turn off --standby to open it as a cluster of its own, or use a new, empty cluster as a standby`,
    );
  if (role === "Standby") {
    await site.checkMirror();
    if (applying !== undefined) await follower.catchUp({ manifest: applying.manifest });
    await beginFailover(site, options.repository, Math.floor(options.env.clock.wallMs()), options);
  }
  if (site.record.role === "Promoting") await finishPromotion(site, options.env);
  // Closing the gate removes the mark of a drill.
  await site.setMode(FenceMode.FENCE_CLOSED);
  await site.update({ role: "Primary" });
  await site.calls.confirmPrimary(false, site.call);
  await site.setMode(FenceMode.FENCE_OPEN);
  await site.replace(undefined);
  options.env.logger.log("info", "this copy has left the original's pair", { copyOf: clusterId });
}
