/** `rheactl backup list`: shows a location's backups or restore points. It changes nothing, and needs no cluster. */
import { listBackups, listPoints } from "@rhea/backup";
import { print, type CommandContext } from "../commands/context.js";
import { warn } from "../diagnostics.js";
import { openRepositoryStorage, type RepositoryFlags } from "./repository-flags.js";

export async function showBackups(
  context: CommandContext,
  flags: RepositoryFlags & { readonly from: string; readonly points?: boolean },
): Promise<void> {
  const { store } = await openRepositoryStorage(context.cli, flags.from, flags);
  const backups = await listBackups(store);
  if (backups.length === 0) warn(context, `${store.location} has no backups`);
  for (const problem of backups.flatMap(({ problems }) => problems)) warn(context, problem);
  if (flags.points === true) {
    const points = await listPoints(store);
    const rows = points.map(({ id, clusterId, time, isComplete }) => [
      id,
      clusterId,
      time,
      isComplete ? "complete" : "partial",
    ]);
    return print(context, points, ["ID", "CLUSTER", "TIME", "STATE"], rows);
  }
  const rows = backups.map(({ id = "-", clusterId, kind, earliestTime = "-", latestTime = "-", points, problems }) => {
    const state = points > 0 ? "complete" : "unfinished";
    return [id, clusterId, kind, earliestTime, latestTime, points, problems.length > 0 ? "damaged" : state];
  });
  return print(context, backups, ["ID", "CLUSTER", "KIND", "FROM", "TO", "POINTS", "STATE"], rows);
}
