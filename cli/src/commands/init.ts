/** `init`: begins a new cluster on a PD that has started empty. */
import { RheaError } from "@rhea/common";
import { printText, type CommandContext } from "./context.js";

/** It fails for an existing cluster, so that it is not left in a start script, where it would follow a lost disk. */
export async function init(context: CommandContext): Promise<void> {
  const admin = await context.admin();
  const isNew = await admin.initCluster();
  const { clusterId } = await admin.clusterInfo();
  if (!isNew) throw new RheaError("ALREADY_EXISTS", `cluster ${clusterId} is already initialized: nothing was changed`);
  await printText(context, { result: "initialized", clusterId }, `cluster ${clusterId} is initialized\n`);
}
