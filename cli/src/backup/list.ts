/** `rheactl backup list`: shows a location's backups or restore points. It changes nothing, and needs no cluster. */
import { renderTable } from "@rhea/common";
import { listBackups, streamPoints, type ListedPoint, type ObjectStore } from "@rhea/backup";
import { print, type CommandContext } from "../commands/context.js";
import { warn } from "../diagnostics.js";
import { renderDocument, write } from "../output.js";
import { openRepositoryStorage, type RepositoryFlags } from "./repository-flags.js";

const POINTS_PER_WRITE = 1_000;

/** A part of one table or list. `points` is empty only if the whole list is. */
function renderPoints(
  { output }: CommandContext,
  points: readonly ListedPoint[],
  isFirst: boolean,
  isLast: boolean,
): string {
  if (output === "yaml") return renderDocument(output, points);
  const rows = points.map(({ id, clusterId, time, isComplete }) => [
    id,
    clusterId,
    time,
    isComplete ? "complete" : "partial",
  ]);
  const whole =
    output === "json" ? renderDocument(output, points) : renderTable(["ID", "CLUSTER", "TIME", "STATE"], rows);
  const text = isFirst ? whole : whole.slice(whole.indexOf("\n") + 1);
  return output === "json" && !isLast ? `${text.slice(0, -"\n]\n".length)},\n` : text;
}

/** Prints as it lists, because a month has half a million points. */
async function showPoints(context: CommandContext, store: ObjectStore): Promise<void> {
  const points: ListedPoint[] = [];
  let isFirst = true;
  for await (const point of streamPoints(store, (problem) => warn(context, problem))) {
    if (points.length === POINTS_PER_WRITE) {
      await write(context.cli.stdout, renderPoints(context, points.splice(0), isFirst, false));
      isFirst = false;
    }
    points.push(point);
  }
  if (points.length === 0) warn(context, `${store.location} has no backups`);
  await write(context.cli.stdout, renderPoints(context, points, isFirst, true));
}

export async function showBackups(
  context: CommandContext,
  flags: RepositoryFlags & { readonly from: string; readonly points?: boolean },
): Promise<void> {
  const { store } = await openRepositoryStorage(context.cli, flags.from, flags);
  if (flags.points === true) return showPoints(context, store);
  const backups = await listBackups(store);
  if (backups.length === 0) warn(context, `${store.location} has no backups`);
  for (const problem of backups.flatMap(({ problems }) => problems)) warn(context, problem);
  const rows = backups.map(({ id = "-", clusterId, kind, earliestTime = "-", latestTime = "-", points, problems }) => {
    const state = points > 0 ? "complete" : "unfinished";
    return [id, clusterId, kind, earliestTime, latestTime, points, problems.length > 0 ? "damaged" : state];
  });
  return print(context, backups, ["ID", "CLUSTER", "KIND", "FROM", "TO", "POINTS", "STATE"], rows);
}
