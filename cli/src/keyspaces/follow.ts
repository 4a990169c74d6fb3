/**
 * `keyspace import --follow`: copies a snapshot of a running etcd, and then its changes until the cutover. The keyspace
 * stores how far it has come, so an interrupted run can be resumed. It serves no client until `keyspace cutover`, a
 * separate command, opens it.
 */
import { RheaError } from "@rhea/common";
import { loadHistory, stopIfInterrupted, type LoadTarget, type Snapshot } from "@rhea/etcd/files";
import { KeyspaceState, type KeyspaceInfo, type KeyspaceSettingsInit } from "@rhea/proto";
import { bulkTimeoutMs, interruptible, print, type CommandContext } from "../commands/context.js";
import { progressBar, startProgress } from "../diagnostics.js";
import type { EtcdClient } from "./etcd-client.js";
import { compactionAfter, currentHeader } from "./etcd-reads.js";
import { AUTH_BYPASS_REMEDY, authBypassOf, listFences } from "./fence.js";
import { Follower, isFollowing, outlastOutages, replayedRevision, requireSource, type Migration } from "./follower.js";
import { checkSource, requireNameUnused } from "./load.js";
import { recordOf } from "./manage.js";
import { settingsOf, type SettingsOptions } from "./settings.js";
import { SnapshotDownload } from "./snapshot-download.js";
import { warnOfV2 } from "./source-warnings.js";

const POLL_MS = 500;

export async function follow(
  context: CommandContext,
  etcd: EtcdClient,
  name: string,
  options: SettingsOptions,
): Promise<void> {
  const settings = settingsOf(context.cli.cwd, name, options);
  const { keyspaces } = await context.admin();
  const isAuthEnabled = await etcd.logIn();
  // The lag is this command's output, so it is shown without a terminal too.
  const progress = startProgress({ ...context, progress: context.progress ?? true });
  await warnOfV2(etcd, progress);
  const bypass = isAuthEnabled ? await authBypassOf(etcd, context.cli) : undefined;
  if (bypass !== undefined) progress.warn(`the cutover will be refused, because ${bypass}: ${AUTH_BYPASS_REMEDY}`);
  const info = await interruptible(context.cli, async ({ signal }) => {
    const migration = { context, etcd, keyspaces, progress, signal };
    const follower = new Follower(migration, await outlastOutages(migration, () => copy(migration, name, settings)));
    return outlastOutages(migration, () => untilCutover(migration, follower)).finally(() => follower.close());
  }).finally(() => progress.clear());
  // A restored copy can have its source's cluster ID. An etcd that has been shut down gives no answer.
  if ((await listFences(etcd, info).catch(() => undefined))?.own.length === 0) {
    const why = "its alarm was disarmed, or the cutover's --from named a copy of it";
    throw new RheaError("OPERATION_REFUSED", `keyspace ${name} serves, but etcd takes writes too: ${why}`);
  }
  await print(context, { keyspace: recordOf(info) }, ["RESULT"], [[`keyspace ${name} is cut over, and serves`]]);
}

/** The keyspace of an earlier run, if any. Waits for one that is being deleted. */
async function findEarlier({ context, etcd, keyspaces, signal }: Migration, name: string) {
  let info: KeyspaceInfo | undefined;
  while ((info = await keyspaces.describe(name))?.state === KeyspaceState.KEYSPACE_DELETING) {
    await context.cli.sleep(POLL_MS, signal);
    stopIfInterrupted(signal);
  }
  if (info !== undefined && isFollowing(info)) await requireSource(etcd, info);
  else requireNameUnused(info);
  return info;
}

/** A resumed run takes a snapshot too: for a watch that is far behind, etcd would hold all its events in memory. */
async function copy(migration: Migration, name: string, flags: KeyspaceSettingsInit): Promise<KeyspaceInfo> {
  const { context, etcd, keyspaces, progress, signal } = migration;
  const given = Object.entries(flags).filter(([, value]) => value !== undefined);
  const settings = { ...(await findEarlier(migration, name))?.settings, ...Object.fromEntries(given) };
  const download = new SnapshotDownload(context, etcd);
  try {
    const snapshot = await download.read(progress, signal);
    const problem = await checkSource(context, progress, { name, settings }, snapshot);
    if (problem !== undefined) throw new RheaError("OPERATION_REFUSED", `the history cannot be copied: ${problem}`);
    const info = await resumeOrCreate(migration, name, settings, snapshot);
    const update = progressBar(context, progress, "loading keys");
    const onProgress = ({ keys }: { readonly keys: number }) => update(keys, snapshot.history.versionCount);
    const replay: LoadTarget["replay"] = (keyspace, batch) =>
      keyspaces.replay(keyspace, batch, { timeoutMs: bulkTimeoutMs(context), signal });
    return await loadHistory({ replay }, info, snapshot.history, { signal, onProgress });
  } finally {
    download.close();
  }
}

async function resumeOrCreate(
  migration: Migration,
  name: string,
  settings: KeyspaceSettingsInit,
  { history }: Snapshot,
): Promise<KeyspaceInfo> {
  const { etcd, keyspaces, progress } = migration;
  for (let earlier; (earlier = await findEarlier(migration, name)) !== undefined;) {
    const revision = replayedRevision(earlier);
    if (revision >= history.compactedRevision) return keyspaces.configure(earlier, settings);
    const what = `etcd has compacted past revision ${revision}, where keyspace ${name} is`;
    if (earlier.cutoverId !== null)
      throw new RheaError("COMPACTED", `${what}: run rheactl keyspace cutover --undo, and then this command again`);
    progress.warn(`${what}: the copy starts over`);
    await keyspaces.delete(earlier);
  }
  const follows = String((await currentHeader(etcd)).clusterId);
  return keyspaces.create(name, { settings, forLoading: true, follows });
}

/** Shows the lag, and repeats etcd's compactions so that the keyspace grows no larger than its source. */
async function untilCutover({ context, etcd, keyspaces, progress, signal }: Migration, follower: Follower) {
  for (;;) {
    try {
      stopIfInterrupted(signal);
      if (follower.failure !== undefined) throw follower.failure;
      const newest = (await currentHeader(etcd)).revision;
      const info = await follower.describe();
      if (!isFollowing(info)) return info;
      const revision = replayedRevision(info);
      const note = info.cutoverId === null ? "" : "; a cutover has begun";
      progress.show(`following at revision ${revision}, ${Math.max(0, newest - revision)} behind${note}`);
      const compacted = info.cutoverId === null ? await compactionAfter(etcd, info.compactedRevision) : undefined;
      if (compacted !== undefined) await keyspaces.replay(info, { compactedRevision: Math.min(compacted, revision) });
    } catch (thrown) {
      // After a cutover, etcd may be gone and the keyspace takes no more changes.
      const info = await follower.describe();
      if (isFollowing(info)) throw thrown;
      return info;
    }
    await context.cli.sleep(POLL_MS, signal);
  }
}
