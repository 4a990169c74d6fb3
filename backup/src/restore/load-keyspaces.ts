/** Loads the etcd keyspaces of a restore plan into the target cluster. */
import { RheaError } from "@rhea/common";
import { loadKeyspace } from "@rhea/etcd/files";
import { KEYSPACE_SETTINGS, type KeyspaceInfo } from "@rhea/proto";
import type { KeyspaceStep } from "./keyspaces.js";
import type { RestoreDependencies } from "./request.js";
import { hasData } from "./target.js";

const POLL_MS = 100;
const DELETION_TIMEOUT_MS = 30 * 60_000;

/** Deletes what has the step's name now. Throws if the plan did not allow for that. */
async function deleteExisting(dependencies: RestoreDependencies, step: KeyspaceStep): Promise<void> {
  const { keyspaces } = dependencies.client.admin;
  const live = await keyspaces.describe(step.name);
  if (live === undefined) return;
  const planned = step.live?.id === live.id ? step.live : undefined;
  if (hasData(live) && (planned === undefined || !hasData(planned) || (live.isAuthEnabled && !planned.isAuthEnabled)))
    throw new RheaError("ALREADY_EXISTS", `keyspace ${live.name} has been written to meanwhile: stop its clients`);
  const report = dependencies.startPhase(`deleting keyspace ${live.name}`, "bytes");
  let current: KeyspaceInfo | undefined;
  await keyspaces.delete(live);
  for (let waitedMs = 0; (current = await keyspaces.describe(live.name))?.id === live.id; waitedMs += POLL_MS) {
    if (waitedMs > DELETION_TIMEOUT_MS)
      throw new RheaError("DEADLINE_EXCEEDED", `keyspace ${live.name} is still being deleted`);
    report(Math.max(0, live.bytes - (current?.bytes ?? 0)), live.bytes);
    await dependencies.sleep(POLL_MS);
  }
}

/** Opens the keyspaces last, because leases run from then on, and clients cannot renew them while the cluster is closed. */
export async function restoreKeyspaces(
  dependencies: RestoreDependencies,
  steps: readonly KeyspaceStep[],
): Promise<void> {
  const loaded: { info: KeyspaceInfo; revision: number }[] = [];
  for (const step of steps) {
    await deleteExisting(dependencies, step);
    const { name, load } = step;
    if (load !== undefined)
      loaded.push({ info: await loadWithoutServing(dependencies, name, load), revision: load.revision });
  }
  for (const { info, revision } of loaded) await dependencies.client.admin.keyspaces.open(info, revision);
}

async function loadWithoutServing(
  dependencies: RestoreDependencies,
  name: string,
  load: NonNullable<KeyspaceStep["load"]>,
): Promise<KeyspaceInfo> {
  const { keyspaces } = dependencies.client.admin;
  const { contents, settings, owner, revision } = load;
  const report = dependencies.startPhase(`restoring keyspace ${name}`, "count");
  // A keyspace may have been over its quota, so the quota applies only once it is loaded.
  const finish = async (): Promise<number> => {
    const loading = await keyspaces.describe(name);
    const quotaBytes = settings.quotaBytes ?? KEYSPACE_SETTINGS.quotaBytes.default;
    if (loading !== undefined) await keyspaces.configure(loading, { quotaBytes });
    return contents.revision;
  };
  const { info } = await loadKeyspace(
    keyspaces,
    name,
    { ...contents, finish },
    {
      settings: { ...settings, quotaBytes: KEYSPACE_SETTINGS.quotaBytes.max },
      owner,
      staysClosed: true,
      bumpRevision: revision - contents.revision,
      onProgress: ({ keys }) => report(keys, contents.keyCount),
    },
  );
  return info;
}
