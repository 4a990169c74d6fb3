/** `rheactl standby`: shows whether the cluster is the primary, and how far a standby is behind. */
import { readStandbyStatus, type StandbyStatus } from "@rhea/backup";
import type { RheaClient } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import { PrimaryCheck, standbyCallsOf } from "@rhea/proto";
import { printText, type CommandContext } from "../commands/context.js";

const ALONE = { role: "Primary", reason: "Serving", message: "this cluster has no standby" } as const;
const CLOSED = {
  reason: "Starting",
  message: "the cluster is closed until it has been restored, or has become a standby",
} as const;
const ADVICE = "If this lasts, see the Primary condition or the log of the backup agent.\n";

/** An agent that can read the location makes later starts wait again. */
async function forceOpen(client: RheaClient): Promise<void> {
  const { role = "Primary", message } = (await readStandbyStatus(client, nodeClock)) ?? {};
  if (role !== "Primary")
    throw new RheaError(
      "OPERATION_REFUSED",
      `--force-open is for a primary, and the role is ${role}: ${message ?? ""}`,
    );
  if ((await client.admin.clusterInfo()).primaryCheck !== PrimaryCheck.CHECK_NOT_NEEDED)
    await standbyCallsOf(client).confirmPrimary(false, {});
}

export async function showStandby(context: CommandContext, flags: { readonly forceOpen?: boolean }): Promise<void> {
  const client = await context.anotherClient({ forRestore: true });
  if (flags.forceOpen === true) await forceOpen(client);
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
  if (!["Serving", "Following", "Drill"].includes(status.reason)) lines.push(ADVICE);
  await printText(context, { ...status, lagSeconds }, lines.join(""));
}
