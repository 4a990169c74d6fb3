import type { StandbyStatus } from "./gen/rhea-cluster.js";

/** Summarizes `status.standby` in one line, for `kubectl rhea status` and a local cluster's table. */
export function describeStandby(status: StandbyStatus): string {
  const { role = "not joined yet", epoch, appliedPoint, lagSeconds, promotedFromPoint, divergedPoint } = status;
  return [
    `role: ${role}`,
    epoch && `epoch ${epoch}`,
    lagSeconds !== undefined && `${lagSeconds}s behind`,
    appliedPoint && `at point ${appliedPoint}`,
    promotedFromPoint && `promoted from point ${promotedFromPoint}`,
    divergedPoint && `diverged writes in point ${divergedPoint}`,
  ]
    .filter(Boolean)
    .join(", ");
}
