/** `rheactl backup verify`: reads and checks all that one restore point needs. It uses no cluster. */
import { parseAt, verifyPoint } from "@rhea/backup";
import { nodeClock } from "@rhea/common/env-node";
import { optionalNumber, printText, type CommandContext } from "../commands/context.js";
import { progressBar, startProgress } from "../diagnostics.js";
import { bytesText } from "../output.js";
import { clusterNameOf, openRepositoryStorage, type RepositoryFlags } from "./repository-flags.js";

interface VerifyFlags extends RepositoryFlags {
  readonly from: string;
  readonly at?: string;
  readonly id?: string;
  readonly sourceCluster?: string;
}

export async function verifyBackup(context: CommandContext, flags: VerifyFlags): Promise<void> {
  const clusterId = optionalNumber(flags.sourceCluster, "--source-cluster");
  const repository = await openRepositoryStorage(context.cli, flags.from, flags);
  const atMs = flags.at === undefined ? undefined : await parseAt(repository, flags.at, nodeClock.wallMs());
  const progress = startProgress(context);
  const bar = progressBar(context, progress, "verifying", bytesText);
  const selector = { atMs, id: flags.id, clusterId, clusterName: clusterNameOf(context.cli) };
  const result = await verifyPoint(repository, selector, bar).finally(() => progress.clear());
  for (const warning of result.warnings) progress.warn(warning);
  const { id, time, objects, rows, bytes } = result;
  await printText(
    context,
    result,
    `backup ${id} of ${time} is intact: ${objects} objects, ${rows} rows, ${bytesText(bytes)}\n`,
  );
}
