/** `rheactl standby`: shows whether the cluster is the primary, and how far a standby is behind. */
import { readStandbyStatus, type StandbyStatus } from "@rhea/backup";
import { nodeClock } from "@rhea/common/env-node";
import { printText, type CommandContext } from "../commands/context.js";

const ALONE = { role: "Primary", reason: "Serving", message: "this cluster has no standby" } as const;

export async function showStandby(context: CommandContext): Promise<void> {
  const status: StandbyStatus =
    (await readStandbyStatus(await context.anotherClient({ forRestore: true }), nodeClock)) ?? ALONE;
  const { appliedTime } = status;
  const lagSeconds =
    appliedTime === undefined
      ? undefined
      : Math.max(0, Math.round((nodeClock.wallMs() - Date.parse(appliedTime)) / 1000));
  const lines = Object.entries({
    Role: status.role,
    Epoch: status.epoch,
    State: status.message,
    "Applied point": status.appliedPoint,
    Lag: lagSeconds === undefined ? undefined : `${lagSeconds} s`,
    "Promoted from": status.promotedFromPoint,
    "Diverged point": status.divergedPoint,
  }).flatMap(([label, value]) => (value === undefined ? [] : `${`${label}:`.padEnd(16)}${value}\n`));
  await printText(context, { ...status, lagSeconds }, lines.join(""));
}
