/** Plans the restore of etcd keyspaces: keys and leases from the chosen point, with the users, roles and client CAs of the newest. */
import { RheaError } from "@rhea/common";
import { readKeyspaceRows, type KeyspaceContents } from "@rhea/etcd/files";
import { KEYSPACE_LOAD_LIMITS, KeyspaceState, keyspaceAt, keyspaceRange } from "@rhea/proto";
import type { KeyspaceInfo, KeyspaceSettingsInit } from "@rhea/proto";
import { marginsAfter } from "./counters.js";
import { NAMESPACE } from "./materialize.js";
import type { RestoreRequest } from "./request.js";
import type { OpenPoint, RestoreSource } from "./source.js";
import { isInUse, type RestoreTarget } from "./target.js";

export interface KeyspaceStep {
  readonly name: string;
  readonly action: "create" | "replace" | "delete";
  readonly live: KeyspaceInfo | undefined;
  readonly load?: {
    readonly contents: KeyspaceContents;
    readonly settings: KeyspaceSettingsInit;
    readonly owner: string;
    /** The time of the point that its users and roles come from. */
    readonly authTimeMs: number;
    /** The first revision that it serves. */
    readonly revision: number;
  };
}

interface PlanContext {
  readonly request: RestoreRequest;
  readonly source: RestoreSource;
  readonly target: RestoreTarget;
  readonly nowMs: number;
  readonly warnings: string[];
}

function readContents(point: OpenPoint, name: string): Promise<KeyspaceContents | undefined> {
  const range = keyspaceRange(name);
  return readKeyspaceRows(async function* () {
    for await (const batch of point.rows(NAMESPACE.keyspaces, range))
      for (const { key, value } of batch) yield { key: key.slice(range.start.length), value };
  });
}

async function planLoad(
  context: PlanContext,
  from: string,
  name: string,
  archived: KeyspaceContents,
): Promise<KeyspaceStep> {
  const { request, source, target, nowMs, warnings } = context;
  const { chosen, newest } = source;
  const live = target.keyspaces.find((each) => each.name === name);
  const isUsed = live !== undefined && isInUse(live);
  const found = newest === chosen ? archived : await readContents(newest, from);
  const later = found?.state === KeyspaceState.KEYSPACE_SERVING ? found : undefined;
  // A keyspace that was deleted and created again is another one, and may not have authentication on.
  const authSource = later?.id === archived.id ? later : undefined;
  const { auth, settings: authSettings } = authSource ?? archived;
  if (authSource === undefined && (auth.isEnabled || (authSettings?.clientCas?.certificates ?? []).length > 0))
    warnings.push(
      `keyspace ${from} was deleted or replaced after this point: rights revoked since the point come back`,
    );
  if (!auth.isEnabled && (live?.isAuthEnabled === true || later?.auth.isEnabled === true)) {
    const where = live?.isAuthEnabled === true ? "now" : "at the newest point";
    const problem = `keyspace ${name} has authentication on ${where}, and this restore turns it OFF`;
    const advice = "choose a point that has it on, or pass --allow-auth-off and then add the users and enable it again";
    if (request.allowAuthOff !== true) throw new RheaError("OPERATION_REFUSED", `${problem}: ${advice}`);
    warnings.push(`${problem}: every client that can connect will have full access`);
  }
  const above = (revision: number, timeMs: number): number =>
    revision + Math.max(1, marginsAfter(request, nowMs - timeMs).revisions);
  const revision = Math.max(
    authSource === undefined ? above(archived.revision, chosen.point.timeMs) : 0,
    later === undefined ? 0 : above(later.revision, newest.point.timeMs),
    live === undefined ? 0 : above(live.revision, nowMs),
  );
  if (revision > KEYSPACE_LOAD_LIMITS.revision)
    throw new RheaError(
      "INVALID_ARGUMENT",
      `keyspace ${name} would begin at revision ${revision}: lower --revision-margin`,
    );
  // A client CA is bound to its keyspace's name. Those that the target trusts now are newer than any in the backup.
  const liveCas = live?.settings?.clientCas;
  const keepsCas = isUsed || from !== name || (liveCas?.certificates.length ?? 0) > 0;
  // These decide together who may connect, so they come from one source.
  const { clientCas, clientNames, passwordLogin } = (keepsCas ? live?.settings : authSettings) ?? {};
  const settings = { ...archived.settings, clientCas, clientNames, passwordLogin };
  const { scope } = request;
  const owner = scope.kind === "keyspace" ? (scope.owner ?? live?.owner ?? "") : archived.owner;
  const authTimeMs = (authSource === undefined ? chosen : newest).point.timeMs;
  const load = { contents: { ...archived, auth }, settings, owner, authTimeMs, revision };
  return { name, action: live === undefined ? "create" : "replace", live, load };
}

/** Changes nothing, but adds to `context.warnings`. Throws NOT_FOUND for a keyspace that the point lacks, and OPERATION_REFUSED for one that would lose its authentication. */
export async function planKeyspaces(context: PlanContext): Promise<KeyspaceStep[]> {
  const { request, source, target, warnings } = context;
  const { scope } = request;
  if (scope.kind === "prefix") return [];
  const names = source.chosen.point.ranges.flatMap(({ start, end }) => keyspaceAt(start, end) ?? []);
  const steps: KeyspaceStep[] = [];
  for (const from of scope.kind === "keyspace" ? [scope.from] : names) {
    const archived = await readContents(source.chosen, from);
    if (archived?.state === KeyspaceState.KEYSPACE_SERVING)
      steps.push(await planLoad(context, from, scope.kind === "keyspace" ? scope.to : from, archived));
    else if (scope.kind === "keyspace") {
      const others = names
        .filter((name) => name !== from)
        .slice(0, 20)
        .join(", ");
      const advice = `if it was deleted, choose an earlier point with --at${others === "" ? "" : `; this one has ${others}`}`;
      throw new RheaError("NOT_FOUND", `restore point ${source.chosen.point.id} has no keyspace ${from}: ${advice}`);
    } else if (archived?.state === KeyspaceState.KEYSPACE_LOADING)
      warnings.push(`keyspace ${from} is skipped, because it was still loading at this point`);
  }
  if (request.onConflict !== "replace") return steps;
  const surplus = target.keyspaces.filter((live) => !steps.some(({ name }) => name === live.name));
  return [...surplus.map((live): KeyspaceStep => ({ name: live.name, action: "delete", live })), ...steps];
}
