/**
 * The backup's side of a restore: the chosen restore point for the data, and the newest one for counters and
 * permissions.
 */
import { RheaError, type KeyRange } from "@rhea/common";
import { ROW_KINDS, rowPrefixes } from "@rhea/proto";
import type { ChainSummary } from "../repository/catalog.js";
import { earliestTimeOf } from "../repository/data-order.js";
import { newestPoints, resolvePoint } from "../repository/resolve.js";
import {
  MAX_POINT_GAP_MS,
  type PointSummary,
  type Repository,
  type RestorePoint,
} from "../repository/restore-point.js";
import { NAMESPACE, materializePoint, type MaterializedPoint } from "./materialize.js";
import { sourceRange, type RestoreDependencies, type RestoreRequest } from "./request.js";

export interface OpenPoint extends MaterializedPoint {
  readonly point: RestorePoint;
}

export interface RestoreSource {
  readonly chosen: OpenPoint;
  /**
   * The same as `chosen` if there is no later point. Otherwise its values are not read. A restore
   * must not reissue numbers or bring back revoked rights, so it takes those from here.
   */
  readonly newest: OpenPoint;
  /** There are later points than `newest`, but the last is unreadable. */
  readonly isNewestDamaged: boolean;
  /** The newest point of each cluster in the repository. */
  readonly heads: readonly PointSummary[];
  readonly warnings: readonly string[];
  close(): Promise<void>;
}

const NAMESPACES_OF = {
  cluster: rowPrefixes("restored"),
  key: [NAMESPACE.values],
  prefix: [NAMESPACE.values, ROW_KINDS.locks.prefix, NAMESPACE.sequences],
  keyspace: [NAMESPACE.keyspaces],
} as const;

const ONLY_CHOSEN: readonly string[] = [NAMESPACE.values, ROW_KINDS.versions.prefix, ROW_KINDS.policies.prefix];

/** The newest point of the same cluster, or of one that was restored from it. */
async function resolveNewest(
  repository: Repository,
  { clusterId }: RestorePoint,
  range: KeyRange,
  catalog: readonly ChainSummary[],
): Promise<RestorePoint> {
  try {
    return await resolvePoint(repository, { covering: [range], successorOf: clusterId }, catalog);
  } catch (thrown) {
    // Other clusters in the location are unrelated, or use another key.
    const { code } = RheaError.from(thrown);
    if (code === "INVALID_ARGUMENT" || code === "INVALID_CONFIG")
      return resolvePoint(repository, { covering: [range], clusterId }, catalog);
    throw thrown;
  }
}

/** Undefined if one of them needs another encryption key. */
async function readHeads(
  repository: Repository,
  catalog: readonly ChainSummary[],
  warnings: string[],
): Promise<PointSummary[] | undefined> {
  try {
    return await newestPoints(repository, catalog);
  } catch (thrown) {
    const { code, message } = RheaError.from(thrown);
    if (code !== "INVALID_CONFIG") throw thrown;
    warnings.push(`the counters and revocations of other clusters in this location may be missed: ${message}`);
    return undefined;
  }
}

/** Reads and checks all objects that the restore needs. */
export async function openSource(
  dependencies: Pick<RestoreDependencies, "repository" | "scratch" | "startPhase">,
  { scope, selector }: RestoreRequest,
  point: RestorePoint,
  catalog: readonly ChainSummary[],
): Promise<RestoreSource> {
  const { repository, scratch } = dependencies;
  const range = sourceRange(scope);
  const open = async (each: RestorePoint, label: string, namespaces: readonly string[]): Promise<OpenPoint> => {
    const onProgress = dependencies.startPhase(label, "bytes");
    return { ...(await materializePoint(repository, each, { range, namespaces, scratch, onProgress })), point: each };
  };
  const chosen = await open(point, "checking the backup", NAMESPACES_OF[scope.kind]);
  const warnings = [...point.warnings];
  const gapMs = (selector.atMs ?? 0) - point.timeMs;
  if (gapMs > MAX_POINT_GAP_MS)
    warnings.push(
      `this point is ${Math.round(gapMs / 60_000)} min before --at, because the backup has none in between`,
    );
  let newest = chosen;
  let isNewestDamaged = false;
  let heads: readonly PointSummary[] | undefined;
  try {
    heads = await readHeads(repository, catalog, warnings);
    const mayBeNewer = ({ id, clusterId, timeMs }: PointSummary): boolean =>
      clusterId === point.clusterId ? id !== point.id : timeMs > earliestTimeOf(point);
    if (heads?.some(mayBeNewer) ?? true) {
      const later = await resolveNewest(repository, point, range, catalog);
      const namespaces = NAMESPACES_OF[scope.kind].filter((each) => !ONLY_CHOSEN.includes(each));
      if (mayBeNewer(later)) newest = await open(later, "reading the newest counters and rights", namespaces);
    }
  } catch (thrown) {
    const { code, message } = RheaError.from(thrown);
    // Damage to the newest point is a common reason to restore an older one.
    if (code !== "CORRUPTION" && code !== "NOT_FOUND") {
      await chosen.close();
      throw thrown;
    }
    isNewestDamaged = true;
    warnings.push(
      `rights revoked and values purged after this point may come back, because the newest point is unreadable: ${message}`,
    );
  }
  const close = async (): Promise<void> => {
    await chosen.close();
    await newest.close();
  };
  return { chosen, newest, isNewestDamaged, heads: heads ?? [], warnings, close };
}
