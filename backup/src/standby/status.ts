/** Describes a site for `/status` and `rheactl standby`. Pure. */
import { entryNamed, pointId, rfc3339 } from "../repository/names.js";
import { currentEpoch, type SiteRecord } from "../repository/sites.js";
import type { Closure } from "./local-site.js";

export interface StandbyStatus {
  /** Absent while the cluster has neither become a standby nor found one. */
  readonly role?: SiteRecord["role"] | "Demoting";
  readonly epoch?: number;
  readonly primaryClusterId?: number;
  readonly reason:
    | "Starting"
    | "Serving"
    | "WaitingForStandby"
    | "Copying"
    | "Following"
    | "WaitingForPrimary"
    | "SwitchingOver"
    | "Superseded"
    | "Drill"
    | "Failed";
  /** It is served without authentication, so it must not name keys, keyspaces, buckets or roles. */
  readonly message: string;
  /** The last restore point that a standby has applied in full. */
  readonly appliedPoint?: string;
  readonly appliedTime?: string;
  /** The restore point with whose data this primary began. */
  readonly promotedFromPoint?: string;
  /** The restore point with this cluster's last writes before a forced failover replaced it. */
  readonly divergedPoint?: string;
  /** An agent that started later has other settings. A restart makes this one the later. */
  readonly isAgentReplaced?: true;
}

export const NO_SUCCESSOR = "still serving, because no standby asks to be the primary: turn off --standby on one";

export const UNCHECKED =
  "closed since its start, until the backup agent can write to the location, and has read there that no failover has replaced it. If that is impossible and you are sure, run rheactl standby --force-open";

const CLOSED: Readonly<Record<Closure, [StandbyStatus["reason"], string]>> = {
  fence: ["SwitchingOver", "closed for a change of roles, which only the backup agent can finish or cancel"],
  unknown: ["Starting", "checking the cluster and the location"],
  check: ["Starting", UNCHECKED],
  restore: ["Starting", "closed until a restore has finished: run it again, or rheactl restore --abort"],
};

function explain(
  record: SiteRecord,
  closure: Closure | undefined,
  failoverFromEpoch: number | undefined,
): [StandbyStatus["reason"], string] {
  const { role, wantsPrimary, position } = record;
  const { epoch, clusterId } = currentEpoch(record);
  if (role === "Primary" && closure !== undefined) return CLOSED[closure];
  if (role === "Drill") {
    if (closure !== undefined) return ["Starting", "closed until the backup agent has opened it for the drill"];
    const advice = "to discard the drill's writes and follow again, turn off --drill";
    return ["Drill", `open for a drill, so cluster ${clusterId} has no standby here: ${advice}`];
  }
  if (role === "Primary" && wantsPrimary && record.isUnannounced === true)
    return [
      "Serving",
      `the primary of epoch ${epoch}, which the former primary's location does not show yet: keep that cluster stopped`,
    ];
  if (role === "Primary")
    return wantsPrimary ? ["Serving", `the primary of epoch ${epoch}`] : ["WaitingForStandby", NO_SUCCESSOR];
  if (role === "Fenced" && !wantsPrimary)
    return ["Superseded", `archiving its diverged writes before it follows cluster ${clusterId}`];
  if (role === "Fenced") {
    const advice = "to follow it, which replaces this cluster's data, turn on --standby";
    return ["Superseded", `cluster ${clusterId} has become the primary by a forced failover: ${advice}`];
  }
  if (clusterId === record.clusterId) return ["SwitchingOver", `becoming the primary of epoch ${epoch}`];
  if (position === undefined) return ["Copying", `copying the data of cluster ${clusterId}`];
  if (failoverFromEpoch === epoch)
    return ["SwitchingOver", `applying the last points of cluster ${clusterId} for a failover`];
  if (wantsPrimary) {
    const advice = `turn on --standby there, or if it is lost, set --failover-from-epoch=${epoch} here`;
    const loss = position.epoch < epoch ? `, which would lose all writes of epoch ${epoch}: none has arrived` : "";
    return ["WaitingForPrimary", `waiting for cluster ${clusterId} to hand over: ${advice}${loss}`];
  }
  if (position.epoch < epoch)
    return ["Copying", `waiting for the first backup of cluster ${clusterId}, or comparing with it`];
  return ["Following", `following cluster ${clusterId}`];
}

export function describeSite(
  record: SiteRecord,
  closure: Closure | undefined,
  failoverFromEpoch?: number,
): StandbyStatus {
  const { role, position, divergedPoint } = record;
  const { epoch, clusterId, manifest } = currentEpoch(record);
  const applied = role === "Fenced" ? undefined : position && entryNamed(position.manifest.name);
  const [reason, message] = explain(record, closure, failoverFromEpoch);
  return {
    role,
    epoch,
    primaryClusterId: clusterId,
    reason,
    message,
    ...(applied && { appliedPoint: pointId(applied), appliedTime: rfc3339(applied.timeMs) }),
    ...(role === "Primary" && manifest !== undefined && { promotedFromPoint: pointId(entryNamed(manifest)) }),
    ...(divergedPoint !== undefined && { divergedPoint }),
  };
}
