/** `rheactl standby`: shows whether the cluster is the primary, and how far a standby is behind. */
import { readStandbyStatus, type StandbyStatus } from "@rhea/backup";
import { nodeClock } from "@rhea/common/env-node";
import { printText, type CommandContext } from "../commands/context.js";

const ALONE = { role: "Primary", reason: "Serving", message: "this cluster has no standby" } as const;
const CLOSED = {
  reason: "Starting",
  message: "the cluster is closed until it has been restored, or has become a standby",
} as const;
const ADVICE = "If this lasts, see the Primary condition or the log of the backup agent.\n";

export async function showStandby(context: CommandContext): Promise<void> {
  const client = await context.anotherClient({ forRestore: true });
  const status: StandbyStatus =
    (await readStandbyStatus(client, nodeClock)) ??
    ((await client.admin.clusterInfo()).restore === null ? ALONE : CLOSED);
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
  if (status.reason !== "Serving" && status.reason !== "Following") lines.push(ADVICE);
  await printText(context, { ...status, lagSeconds }, lines.join(""));
}
