/** What `backup get`, `scan`, `history` and `verify` share: their flags, and the point that those select. */
import { parseAt, type HistoryDependencies, type PointSelector } from "@rhea/backup";
import { RheaError, bytesText, toLatin1, type KeyRange } from "@rhea/common";
import { keyspaceNameProblem, keyspaceRange } from "@rhea/proto";
import { optionalNumber, type CommandContext } from "../commands/context.js";
import { progressBar, startProgress, type Progress } from "../diagnostics.js";
import { clusterNameOf, openRepositoryStorage, type RepositoryFlags } from "./repository-flags.js";

export interface ReadFlags extends RepositoryFlags {
  readonly from: string;
  readonly keyspace?: string;
  readonly at?: string;
  readonly id?: string;
  readonly sourceCluster?: string;
  readonly base64?: boolean;
}

export interface Reader extends HistoryDependencies {
  readonly selector: PointSelector;
  readonly progress: Progress;
  startPhase(label: string, unit: "bytes" | "count"): (done: number, total: number) => void;
}

/** The range, in Latin-1, that holds only this key. */
export function rangeOfKey(key: string): KeyRange {
  if (key === "") throw new RheaError("INVALID_ARGUMENT", "the key must not be empty");
  const start = toLatin1(Buffer.from(key));
  return { start, end: `${start}\0` };
}

/** Opens `--from`, and reads the flags that select a point there. */
export async function openSelection({ cli }: CommandContext, flags: ReadFlags) {
  const clusterId = optionalNumber(flags.sourceCluster, "--source-cluster");
  const repository = await openRepositoryStorage(cli, flags.from, flags);
  const atMs = flags.at === undefined ? undefined : await parseAt(repository, flags.at, Date.now());
  return { repository, selector: { atMs, id: flags.id, clusterId, clusterName: clusterNameOf(cli) } };
}

/** `range` has the keys to read, so that a point with gaps elsewhere will do. */
export async function withReader<T>(
  context: CommandContext,
  flags: ReadFlags,
  range: KeyRange,
  read: (reader: Reader) => Promise<T>,
): Promise<T> {
  const { keyspace } = flags;
  const problem = keyspace === undefined ? undefined : keyspaceNameProblem(keyspace);
  if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", problem);
  const { repository, selector } = await openSelection(context, flags);
  const progress = startProgress(context);
  const damages: string[] = [];
  const result = await read({
    repository,
    progress,
    selector: { ...selector, covering: [keyspace === undefined ? range : keyspaceRange(keyspace)] },
    startPhase: (label, unit) => progressBar(context, progress, label, unit === "bytes" ? bytesText : String),
    onDamage(damage) {
      damages.push(damage);
      progress.warn(`some points are left out: ${damage}`);
    },
  }).finally(() => progress.clear());
  if (damages.length > 0)
    throw new RheaError("CORRUPTION", "the result is incomplete, because some points are unreadable");
  return result;
}
