/** What `keyspace restore` and `keyspace import` share: flags, progress and the result. */
import { RheaError } from "@rhea/common";
import { checkFit, loadKeyspace, type LoadSource } from "@rhea/etcd/files";
import { KEYSPACE_LOAD_LIMITS, KeyspaceInfo, KeyspaceState, toBytes, type KeyspaceSettingsInit } from "@rhea/proto";
import { interruptible, numberWithin, print, type CommandContext } from "../commands/context.js";
import { withDiskSpaceWarnings } from "../commands/disk-space.js";
import { progressBar, startProgress, type Progress } from "../diagnostics.js";
import { authToLoad, readPasswords, type AuthOptions } from "./load-auth.js";
import { recordOf, warnIfInaccessible } from "./manage.js";
import { isReplaceable, replaceKeyspace, settingsOver } from "./replace.js";
import { settingsOf, type SettingsOptions } from "./settings.js";

export interface LoadOptions extends SettingsOptions, AuthOptions {
  /** Default 1. */
  readonly bumpRevision?: string;
  readonly minRevision?: number;
  readonly replace?: boolean;
  readonly yes?: boolean;
  readonly withoutHistory?: boolean;
}

const NO_AUTH = { auth: undefined, warning: undefined };

/** `openSource` is called once the flags are known to be good and the name to be free. */
export async function runLoad(
  context: CommandContext,
  name: string,
  options: LoadOptions,
  openSource: (progress: Progress) => Promise<LoadSource>,
): Promise<void> {
  const given = settingsOf(context.cli.cwd, name, options);
  const bumpRevision = numberWithin(options.bumpRevision ?? "1", "--bump-revision", 1, KEYSPACE_LOAD_LIMITS.revision);
  const passwords = readPasswords(context.cli.cwd, options);
  const admin = await context.admin();
  const { keyspaces } = admin;
  const found = await keyspaces.describe(name);
  const live = options.replace === true && found !== undefined && isReplaceable(found) ? found : undefined;
  if (live === undefined) requireNameUnused(found);
  const settings = live === undefined ? given : settingsOver(live, given);
  const progress = startProgress(context);
  const { info, ...counts } = await openSource(progress)
    .then(async (source) => {
      // A keyspace with authentication off keeps that too, which must not go unnoticed.
      if (live?.isAuthEnabled === false && source.auth?.isEnabled === true)
        progress.warn(`the snapshot has authentication on, but keyspace ${name} has it off, and it stays off`);
      const { auth, warning } = live ? NO_AUTH : await authToLoad(name, source.auth, passwords, options);
      if (warning !== undefined) progress.warn(warning);
      const wanted = options.withoutHistory === true || bumpRevision > 1 || live ? undefined : source.history;
      const misfit = await checkSource(
        context,
        progress,
        { name, settings, live },
        { ...source, auth, history: wanted },
      );
      const problem = wanted && misfit;
      if (problem !== undefined) progress.warn(`the history is left out, so watchers must list again: ${problem}`);
      const history = problem === undefined ? wanted : undefined;
      const update = progressBar(context, progress, "loading keys");
      const onProgress = ({ keys }: { readonly keys: number }) =>
        update(keys, history?.versionCount ?? source.keyCount);
      progress.clear();
      const replacing = live && (await replaceKeyspace(context, live, { settings, yes: options.yes === true }));
      const { minRevision } = options;
      const loaded = interruptible(context.cli, ({ signal }) =>
        loadKeyspace(
          keyspaces,
          name,
          { ...source, auth, history },
          { settings, bumpRevision, minRevision, replacing, signal, onProgress },
        ),
      );
      return withDiskSpaceWarnings(admin, progress, loaded);
    })
    .finally(() => progress.clear());
  const leftOut = counts.leftOut === 0 ? "" : `; ${counts.leftOut} keys were left out, as their leases are gone`;
  const accounts =
    counts.users + counts.roles === 0
      ? ""
      : `; auth is ${info.isAuthEnabled ? "on" : "off"}, with ${counts.users} users and ${counts.roles} roles`;
  const text = `keyspace ${name} serves ${counts.keys} keys and ${counts.leases} leases at revision ${info.revision}${leftOut}${accounts}`;
  await print(context, { keyspace: recordOf(info), ...counts }, ["RESULT"], [[text]]);
}

/**
 * Runs {@link checkFit} with progress, and warns if no client could connect. Rejects if the keys would not load.
 * Resolves to the reason why only the history would not, if any.
 */
export async function checkSource(
  context: CommandContext,
  progress: Progress,
  {
    name,
    settings,
    live,
  }: { readonly name: string; readonly settings: KeyspaceSettingsInit; readonly live?: KeyspaceInfo | undefined },
  source: Omit<LoadSource, "finish">,
): Promise<string | undefined> {
  progress.clear();
  const planned = toBytes(KeyspaceInfo, {
    name,
    settings,
    isAuthEnabled: live?.isAuthEnabled ?? source.auth?.isEnabled,
  });
  await warnIfInaccessible(context, KeyspaceInfo.decode(planned));
  const showChecked = progressBar(context, progress, "checking keys");
  return checkFit(source, {
    settings,
    onWarning: (message) => progress.warn(message),
    onProgress: (keys) => showChecked(keys, source.keyCount),
  });
}

/** Throws ALREADY_EXISTS. */
export function requireNameUnused(info: KeyspaceInfo | undefined): void {
  if (info === undefined) return;
  const { name, state } = info;
  const advice =
    state === KeyspaceState.KEYSPACE_LOADING
      ? `is loading: unless another run is at work, start again after rheactl keyspace delete ${name}`
      : state === KeyspaceState.KEYSPACE_DELETING
        ? "is still being deleted: retry in a moment"
        : "exists, and was not changed: choose another name, delete it first, or roll it back with keyspace restore --replace";
  throw new RheaError("ALREADY_EXISTS", `keyspace ${name} ${advice}`);
}
