/**
 * The spec by which users, RheaData and keyspaces are served. It differs from the RheaCluster's in three cases:
 *
 * - In the Plan and Paused modes, it is the last spec of mode Reconcile, without the access that was taken away since.
 * - Its `teams` are those of `status.appliedSpec`, which teams-edit.ts decides. So an edit is recorded before it acts,
 *   and all controllers, including the next operator's, see the same settings.
 * - Where a null in the manifest would widen access or delete backups, the earlier settings stay (held-nulls.ts).
 */
import { isDeepStrictEqual } from "node:util";
import { narrowSpec, type RheaClusterSpec, type TeamsSpec } from "../../../api/index.js";
import { defined } from "../../../defined.js";
import { modeNow } from "../../../plan/index.js";
import type { PlatformDeps, RheaClusterObject } from "../deps.js";
import { gatherObjects, type ClusterObjects } from "../observe/cluster-objects.js";
import { withoutNulls } from "./held-nulls.js";

/** Empty if it is damaged. Until this release has reconciled the cluster in mode Reconcile, it has only `teams`. */
function recordOf({ status }: RheaClusterObject): Partial<RheaClusterSpec> {
  try {
    return { ...(JSON.parse(status?.appliedSpec ?? "{}") as Partial<RheaClusterSpec>) };
  } catch {
    return {};
  }
}

export function appliedSpecOf(object: RheaClusterObject): RheaClusterSpec | undefined {
  const spec = recordOf(object);
  return spec.stores === undefined ? undefined : (spec as RheaClusterSpec);
}

export function withTeams({ teams: _replaced, ...spec }: RheaClusterSpec, teams?: TeamsSpec): RheaClusterSpec {
  return { ...spec, ...defined({ teams }) };
}

export function wantedSpecOf(object: RheaClusterObject): RheaClusterSpec {
  return withoutNulls(object, recordOf(object));
}

export function specInForce({ object, desired }: ClusterObjects, wallMs: number): RheaClusterSpec {
  const spec = wantedSpecOf(object);
  const applied = appliedSpecOf(object);
  if (applied === undefined) return withTeams(spec, recordOf(object).teams ?? spec.teams);
  // The first `teams` take nothing away.
  if (modeNow(desired, wallMs) === "Reconcile") return withTeams(spec, applied.teams ?? spec.teams);
  return { ...narrowSpec(applied, spec), ...defined({ mode: spec.mode, pause: spec.pause }) };
}

/** The cluster's objects as they would be with {@link specInForce}. */
export function objectsInForce(
  { caches, settings }: Pick<PlatformDeps, "caches" | "settings">,
  objects: ClusterObjects,
  wallMs: number,
): ClusterObjects {
  const { key, object, teamUsers } = objects;
  const spec = specInForce(objects, wallMs);
  if (isDeepStrictEqual(spec, object.spec)) return objects;
  return gatherObjects(key, { ...object, spec }, caches, settings, [...teamUsers.values()]);
}

/** Whether access can only end. Without a record, mode Plan cannot tell the previewed edit from the rest. */
export function areTeamsPaused({ object, desired }: ClusterObjects, wallMs: number): boolean {
  const mode = modeNow(desired, wallMs);
  return mode === "Paused" || (mode === "Plan" && appliedSpecOf(object) === undefined);
}
