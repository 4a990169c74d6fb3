/**
 * Plans the restore of etcd keyspaces. Keys and leases come from the chosen point. Users, roles, client CAs and the
 * revision come from the running keyspace, or else from the last point at which it served.
 */
import { RheaError } from "@rhea/common";
import { MIN_REVISION_STEP, type KeyspaceContents } from "@rhea/etcd/files";
import { KEYSPACE_LOAD_LIMITS, KeyspaceState, keyspaceAt } from "@rhea/proto";
import type { KeyspaceInfo, KeyspaceSettingsInit } from "@rhea/proto";
import { incarnationsSince, missingKeyspace, type Incarnation } from "../history/keyspace-history.js";
import { earliestTimeOf } from "../repository/data-order.js";
import { rfc3339 } from "../repository/names.js";
import { marginsAfter } from "./counters.js";
import { keptAuth, originOf, sourceAuth, unlessOutdated, type LiveAuth } from "./live-auth.js";
import { readKeyspace } from "./read-keyspace.js";
import type { RestoreDependencies, RestoreRequest } from "./request.js";
import type { RestoreSource } from "./source.js";
import { isInUse, type RestoreTarget } from "./target.js";

/** How far before the chosen point a copy looks for earlier keyspaces of its name. The search reads every manifest. */
const COPY_LOOKBACK_MS = 24 * 3_600_000;

export interface KeyspaceCreation {
  readonly contents: KeyspaceContents;
  readonly settings: KeyspaceSettingsInit;
  readonly owner: string;
  /** It keeps the users and roles of the keyspace that it replaces. */
  readonly keepsAuth: boolean;
}

export interface KeyspaceStep {
  readonly name: string;
  readonly action: "create" | "replace" | "delete" | "close";
  readonly live: KeyspaceInfo | undefined;
  /** For `close`: an empty keyspace that holds the name and refuses clients. */
  readonly placeholder?: KeyspaceCreation;
  readonly load?: KeyspaceCreation & {
    readonly pointId: string;
    /** As requested. A run that continued another with a smaller margin could be opened by that one. */
    readonly revisionMargin: number | undefined;
    /** The time of the point that its users and roles come from. Undefined for those of a running keyspace. */
    readonly authTimeMs: number | undefined;
    /** The first revision that it serves, unless the keyspace that it replaces passes that meanwhile. */
    readonly revision: number;
  };
}

interface PlanContext {
  readonly dependencies: RestoreDependencies;
  readonly request: RestoreRequest;
  readonly source: RestoreSource;
  readonly target: RestoreTarget;
  readonly nowMs: number;
  readonly warnings: string[];
}

interface Candidate {
  readonly from: string;
  readonly name: string;
  readonly archived: KeyspaceContents;
  readonly live: KeyspaceInfo | undefined;
  /** Of `live`, if they stay. */
  readonly kept: LiveAuth | undefined;
  /** Of the running keyspace that is copied. */
  readonly copied?: LiveAuth | undefined;
}

type Incarnations = ReadonlyMap<string, readonly Incarnation[]>;

/** The keyspace serves clients, or did until an interrupted restore replaced it. */
const wasInUse = (live: KeyspaceInfo | undefined): boolean =>
  live !== undefined && (isInUse(live) || live.replaced !== null);

/** What served under each name near or after the chosen point. The newest point usually saves a search. */
async function findIncarnations(context: PlanContext, candidates: readonly Candidate[]): Promise<Incarnations> {
  const { dependencies, source, target, warnings } = context;
  const { chosen, newest } = source;
  const known = new Map<string, readonly Incarnation[]>();
  const wanted: string[] = [];
  for (const { from, name, archived, live } of candidates) {
    const found = newest === chosen ? archived : await readKeyspace(newest, from);
    const isSame = found?.state === KeyspaceState.KEYSPACE_SERVING && originOf(found) === originOf(archived);
    if (isSame && !source.isNewestDamaged)
      known.set(from, [{ ...found, timeMs: Math.max(chosen.point.timeMs, newest.point.timeMs) }]);
    else wanted.push(from);
    if (name !== from && !wasInUse(live) && target.info.clusterId === newest.point.clusterId) wanted.push(name);
  }
  if (wanted.length === 0) return known;
  const onDamage = (problem: string) => warnings.push(`later revocations and revisions may be missed: ${problem}`);
  const lookbackMs = candidates.some(({ from, name }) => name !== from && wanted.includes(name)) ? COPY_LOOKBACK_MS : 0;
  // Points that are dated after the newest of every cluster have old data.
  const untilMs =
    source.heads.length === 0 ? Infinity : Math.max(...[chosen.point, ...source.heads].map(({ timeMs }) => timeMs));
  const searched = await incarnationsSince({ ...dependencies, onDamage }, chosen.point, wanted, {
    lookbackMs,
    untilMs,
  });
  return new Map([...known, ...searched]);
}

/** For a restore that leaves authentication off. `latest` has the last incarnation of each name involved. */
function checkAuthOff(context: PlanContext, { name, live }: Candidate, latest: readonly Incarnation[]): void {
  const { request, source, warnings } = context;
  const timeMs = latest.find(({ auth }) => auth.isEnabled)?.timeMs;
  let finding: string;
  if (live?.isAuthEnabled === true || live?.replaced?.wasAuthEnabled === true) finding = "has authentication on now";
  else if (timeMs === undefined) return;
  else if (timeMs === source.newest.point.timeMs) finding = "has authentication on at the newest point";
  else finding = `had authentication on when it last served, at ${rfc3339(timeMs)}`;
  const problem = `keyspace ${name} ${finding}, and this restore turns it OFF`;
  const advice = "choose a point that has it on, or pass --allow-auth-off and then add the users and enable it again";
  if (request.allowAuthOff !== true) throw new RheaError("OPERATION_REFUSED", `${problem}: ${advice}`);
  warnings.push(`${problem}: every client that can connect will have full access`);
}

/**
 * The first revision that a restored keyspace serves. The default margin grows with elapsed time, and an atomic
 * replacement adds no margin to the live revision. So the result also exceeds that of earlier restores that were never
 * archived.
 */
function firstRevision(context: PlanContext, { name, live }: Candidate, served: readonly Incarnation[]): number {
  const { request, nowMs } = context;
  const base = marginsAfter(request, 1_000).revisions;
  const perMs = (marginsAfter(request, 2_000).revisions - base) / 1_000;
  const above = (revision: number, margin: number): number => revision + Math.max(MIN_REVISION_STEP, Math.ceil(margin));
  const { point } = context.source.newest;
  // A date in the future must not shrink the margin.
  const latestMs = earliestTimeOf(point) < point.timeMs ? earliestTimeOf(point) : nowMs;
  const first = Math.max(
    ...served.map(({ revision, timeMs }) =>
      above(revision, base + perMs * Math.max(0, nowMs - Math.min(timeMs, latestMs))),
    ),
    above(live?.revision ?? 0, request.revisionMargin ?? 0),
  );
  if (first <= KEYSPACE_LOAD_LIMITS.revision) return first;
  throw new RheaError("INVALID_ARGUMENT", `keyspace ${name} would begin at revision ${first}: lower --revision-margin`);
}

function planLoad(context: PlanContext, candidate: Candidate, incarnations: Incarnations): KeyspaceStep {
  const { request, source, warnings } = context;
  const { scope } = request;
  const { from, name, archived, live } = candidate;
  const [ofSource, ofTarget] = [incarnations.get(from) ?? [], incarnations.get(name) ?? []];
  const atChosen = { ...archived, timeMs: source.chosen.point.timeMs };
  // Of a keyspace that was gone by the chosen point, only the revision counts.
  const isSinceChosen = ({ timeMs }: Incarnation): boolean => timeMs >= atChosen.timeMs;
  const last = ofSource.filter(isSinceChosen).findLast((each) => originOf(each) === originOf(archived)) ?? atChosen;
  const kept = unlessOutdated(candidate.kept, last.auth);
  const auth = kept ?? unlessOutdated(candidate.copied, last.auth) ?? last.auth;
  const authTimeMs = auth === last.auth ? last.timeMs : undefined;
  const hasRights = auth.isEnabled || (last.settings?.clientCas?.certificates.length ?? 0) > 0;
  if (hasRights && authTimeMs !== undefined && authTimeMs < source.newest.point.timeMs)
    warnings.push(
      `keyspace ${from} was deleted or replaced after ${rfc3339(authTimeMs)}: rights revoked since then come back`,
    );
  if (!auth.isEnabled && kept === undefined)
    checkAuthOff(context, candidate, [...ofSource.slice(-1), ...ofTarget.slice(-1)].filter(isSinceChosen));
  if (!auth.isEnabled && (archived.auth.isEnabled || last.auth.isEnabled))
    warnings.push(`keyspace ${from} had authentication turned off after this point, and it stays off`);
  const revision = firstRevision(context, candidate, [last, ...ofSource, ...ofTarget]);
  // A client CA is bound to its keyspace's name. Those that the target trusts now are newer than any in the backup.
  const keepsCas = wasInUse(live) || from !== name || (live?.settings?.clientCas?.certificates.length ?? 0) > 0;
  // These decide together who may connect, so they come from one source.
  const { clientCas, clientNames, passwordLogin } = (keepsCas ? live : last)?.settings ?? {};
  const tokenTtlMs = live?.settings?.tokenTtlMs ?? last.settings?.tokenTtlMs;
  const settings = { ...archived.settings, clientCas, clientNames, passwordLogin, tokenTtlMs };
  const owner = scope.kind === "keyspace" ? (scope.owner ?? live?.owner ?? "") : archived.owner;
  if (scope.kind === "keyspace" && archived.keyCount === 0)
    warnings.push(`keyspace ${from} has no keys at this point: see rheactl backup history --keyspace ${from}`);
  const load = {
    contents: { ...archived, auth },
    settings,
    owner,
    keepsAuth: kept !== undefined,
    pointId: source.chosen.point.id,
    revisionMargin: request.revisionMargin,
    authTimeMs,
    revision,
  };
  return { name, action: live === undefined ? "create" : "replace", live, load };
}

/**
 * For a keyspace whose rollback was unfinished at the point. If it were left out, the operator or a client would create
 * it again, empty and without authentication.
 */
async function planClose(context: PlanContext, { name, archived, live, kept }: Candidate): Promise<KeyspaceStep> {
  context.warnings.push(
    `keyspace ${name} stays closed, because it was being rolled back at this point: roll it back again, to a point from rheactl backup history --keyspace ${name}`,
  );
  // The restore that finishes the rollback keeps these client CAs, so they must be the newest.
  const newest = await readKeyspace(context.source.newest, name);
  const successor = newest !== undefined && originOf(newest) === originOf(archived) ? newest : undefined;
  const settings = (wasInUse(live) ? live : successor)?.settings ?? {};
  const placeholder = { contents: archived, settings, owner: archived.owner, keepsAuth: kept !== undefined };
  return { name, action: "close", live, placeholder };
}

/**
 * Changes nothing, but adds to `context.warnings`. Throws NOT_FOUND for a keyspace that the point lacks, and
 * OPERATION_REFUSED for one that would lose its authentication.
 */
export async function planKeyspaces(context: PlanContext): Promise<KeyspaceStep[]> {
  const { dependencies, request, source, target, warnings } = context;
  const { scope } = request;
  if (scope.kind === "prefix" || scope.kind === "key") return [];
  const { point } = source.chosen;
  const names = point.ranges.flatMap(({ start, end }) => keyspaceAt(start, end) ?? []);
  const candidates: Candidate[] = [];
  const closed: KeyspaceStep[] = [];
  const report = dependencies.startPhase("reading keyspaces", "bytes");
  let doneBytes = 0;
  const onBytes = (bytes: number): void => report((doneBytes += bytes), source.chosen.keyspaceBytes);
  for (const from of scope.kind === "keyspace" ? [scope.from] : names) {
    const archived = await readKeyspace(source.chosen, from, onBytes);
    const name = scope.kind === "keyspace" ? scope.to : from;
    const live = target.keyspaces.find((each) => each.name === name);
    const kept = archived && (await keptAuth(dependencies, live, archived));
    if (archived?.state === KeyspaceState.KEYSPACE_SERVING) {
      const isCopy = from !== name && kept === undefined;
      const copied = isCopy ? await sourceAuth(dependencies, from, archived, warnings) : undefined;
      candidates.push({ from, name, archived, live, kept, copied });
    } else if (scope.kind === "keyspace") throw await missingKeyspace(dependencies, point, from);
    else if (archived?.state === KeyspaceState.KEYSPACE_LOADING && archived.replaced !== null)
      closed.push(await planClose(context, { from, name, archived, live, kept }));
    else if (archived?.state === KeyspaceState.KEYSPACE_LOADING)
      warnings.push(
        `keyspace ${from} is skipped, because it was still loading at this point: see rheactl backup history --keyspace ${from}`,
      );
  }
  const incarnations = await findIncarnations(context, candidates);
  const steps = [...closed, ...candidates.map((candidate) => planLoad(context, candidate, incarnations))];
  if (request.onConflict !== "replace") return steps;
  const surplus = target.keyspaces.filter((live) => !steps.some(({ name }) => name === live.name));
  return [...surplus.map((live): KeyspaceStep => ({ name: live.name, action: "delete", live })), ...steps];
}
