/**
 * Decides whether an edit of `spec.teams` takes force, and builds the record in the status that says so. Pure.
 *
 * An edit is held if it takes access from several namespaces, or leaves no team. In mode Plan, it is held if it takes
 * access from any. A held edit stays held while it takes access from any, so that offboarding one team cannot lock out
 * another.
 */
import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import {
  grantProblem,
  isPrefixReserved,
  prefixProblem,
  quantityBytes,
  type RheaClusterSpec,
  type RheaClusterStatus,
  type TeamsEdit,
  type TeamsSpec,
  type TeamsStatus,
} from "../../../api/index.js";
import { defined } from "../../../defined.js";
import { modeNow, type Blocked } from "../../../plan/index.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";
import type { TeamDirectory } from "./directory.js";
import { appliedSpecOf, specInForce, wantedSpecOf, withTeams } from "./spec-in-force.js";
import type { TeamUser } from "./team-user.js";

const CONFIRM_ANNOTATION = "rheakv.io/confirm-teams";
/** How many namespaces a message names. `status.teams.edit` has all. */
const SHOWN = 10;
const OBJECT = "spec.teams";

export interface SpecReview {
  readonly status: Pick<RheaClusterStatus, "appliedSpec" | "teams">;
  readonly blocked: readonly Blocked[];
}

type Directory = Pick<TeamDirectory, "namespacesOf">;

/** @param objects with the spec as it is written, and the admitted RheaUsers */
export function reviewSpec(directory: Directory | undefined, objects: ClusterObjects, wallMs: number): SpecReview {
  const { object, desired, identity } = objects;
  const mode = modeNow(desired, wallMs);
  const isApplied = mode === "Reconcile" || appliedSpecOf(object) !== undefined;
  const { mode: _mode, pause: _pause, ...inForce } = specInForce(objects, wallMs);
  const { teams: wanted } = wantedSpecOf(object);
  const { appliedGeneration = desired.generation, edit: reported } = object.status?.teams ?? {};
  const record = (teams: TeamsSpec | undefined, status: TeamsStatus) => ({
    appliedSpec: JSON.stringify(isApplied ? withTeams(inForce, teams) : { teams }),
    ...defined({ teams: teams && status }),
  });
  const keep = (edit?: TeamsEdit) => record(inForce.teams, { appliedGeneration, ...defined({ edit }) });
  const wait = (reason: string) => [{ object: OBJECT, reason, isWaiting: true }];
  if (isDeepStrictEqual(inForce.teams, wanted)) return { status: keep(), blocked: [] };

  // With the generation, an annotation that stays behind confirms nothing, not even the same edit made again.
  const hash = createHash("sha256").update(JSON.stringify([identity.uid, appliedGeneration, wanted]));
  const confirmation = hash.digest("hex").slice(0, 12);
  const applied = { status: record(wanted, { appliedGeneration: desired.generation }), blocked: [] };
  if (object.metadata?.annotations?.[CONFIRM_ANNOTATION] === confirmation) return applied;
  const [before, after] = [inForce.teams, wanted].map((teams) => directory?.namespacesOf(teams));
  if (before === undefined || after === undefined)
    return { status: keep(reported), blocked: wait("its edit waits until the operator has listed the namespaces") };
  const users = Map.groupBy(objects.teamUsers.values(), ({ namespace }) => namespace);
  const namespaces = [...before]
    .filter((name) => !after.has(name) || losesAccess(name, users.get(name) ?? [], inForce, wanted))
    .sort();
  if (namespaces.length === 0)
    return mode === "Reconcile" ? applied : { status: keep(), blocked: wait("its edit waits for mode Reconcile") };
  const isHeld = namespaces.length > 1 || after.size === 0 || reported?.held === true;
  if (!isHeld && mode !== "Plan") return applied;
  const edit = { namespaces, confirmation, held: isHeld };
  return { status: keep(edit), blocked: [reportEdit(edit)] };
}

/** Whether a namespace that stays a team's loses its prefix, a grant or a part of its users' quotas. */
function losesAccess(
  namespace: string,
  users: readonly TeamUser[],
  before: RheaClusterSpec,
  teams: TeamsSpec | undefined,
): boolean {
  if (before.teams === undefined || teams === undefined) return false;
  const after = withTeams(before, teams);
  const quotaBytes = users.reduce((sum, { quota }) => sum + quantityBytes(quota), 0);
  return (
    (isPrefixReserved(after, namespace) && !isPrefixReserved(before, namespace)) ||
    (prefixProblem(after, namespace) !== undefined && prefixProblem(before, namespace) === undefined) ||
    users.some(({ grants }) => grants.some((grant) => grantProblem(grant, namespace, teams) !== undefined)) ||
    quantityBytes(teams.maxQuota) < Math.min(quotaBytes, quantityBytes(before.teams.maxQuota))
  );
}

function reportEdit({ namespaces, confirmation, held }: TeamsEdit): Blocked {
  const more = namespaces.length > SHOWN ? ` and ${namespaces.length - SHOWN} more` : "";
  const what = `takes access from ${namespaces.slice(0, SHOWN).join(", ")}${more}`;
  const annotation = `the annotation ${CONFIRM_ANNOTATION}=${confirmation}`;
  if (!held)
    return { object: OBJECT, reason: `its edit ${what} in mode Reconcile, or with ${annotation}`, isWaiting: true };
  const reason = `its edit is held, because it ${what}: revert it, or confirm it with ${annotation}`;
  return { object: OBJECT, reason, isRefusedWrite: true, conditionReason: "TeamsEditHeld" };
}
