/**
 * Loads the etcd keyspaces of a restore plan into the target cluster. Each is created in the loading state, in which it
 * refuses clients, and opens only after all are filled. An interrupted restore thus never serves partial data.
 */
import { hash } from "node:crypto";
import { RheaError, toLatin1 } from "@rhea/common";
import { MIN_REVISION_STEP, fillKeyspace } from "@rhea/etcd/files";
import { KEYSPACE_SETTINGS, KeyspaceState, type KeyspaceInfo } from "@rhea/proto";
import type { KeyspaceCreation, KeyspaceStep } from "./keyspaces.js";
import type { RestoreDependencies } from "./request.js";
import { sideBySide } from "./side-by-side.js";
import { hasData } from "./target.js";

const POLL_MS = 100;
const DELETION_TIMEOUT_MS = 30 * 60_000;
const CREATE_ATTEMPTS = 5;
/** Each keyspace has its own stores, and the creation of a small one is mostly waiting. */
const CONCURRENT_LOADS = 4;
/** A keyspace may have been over its quota, so the quota applies only once it is loaded. */
const LOADING_QUOTA = { quotaBytes: KEYSPACE_SETTINGS.quotaBytes.max };

type Load = NonNullable<KeyspaceStep["load"]>;

/** A keyspace that is filled and still closed, with the revision at which to open it. */
export interface LoadedKeyspace {
  readonly info: KeyspaceInfo;
  readonly revision: number;
  readonly load: KeyspaceCreation;
}

export async function loadKeyspaces(
  dependencies: RestoreDependencies,
  steps: readonly KeyspaceStep[],
): Promise<LoadedKeyspace[]> {
  for (const step of steps) {
    const { load, placeholder } = step;
    if (placeholder !== undefined) {
      const live = await createForLoading(dependencies, step, placeholder);
      // Replace the placeholder once, because clients and later restores recognize an unfinished rollback by
      // `replaced`.
      if (live.replaced === null) await createForLoading(dependencies, { ...step, live }, placeholder);
    } else if (load === undefined) await deleteAndWait(dependencies, await describeExisting(dependencies, step));
  }
  const loads = steps.flatMap(({ load, ...step }) => (load ? { step, load, loadedKeys: 0 } : []));
  if (loads.length === 0) return [];
  const label = loads.length === 1 ? `keyspace ${loads[0]?.step.name}` : `${loads.length} keyspaces`;
  const report = dependencies.startPhase(`restoring ${label}`, "count");
  const total = loads.reduce((sum, { load }) => sum + load.contents.keyCount, 0);
  let done = 0;
  return sideBySide(loads, CONCURRENT_LOADS, (each) =>
    createAndFill(dependencies, each.step, each.load, (keys) => {
      report((done += keys - each.loadedKeys), total);
      each.loadedKeys = keys;
    }),
  );
}

/**
 * Replaces the keyspaces that are still closed with empty ones, so that a rerun loads every key again. Deleting them
 * would let a client create one without its authentication.
 */
export async function discardLoads(
  dependencies: RestoreDependencies,
  loaded: readonly LoadedKeyspace[],
): Promise<void> {
  const { keyspaces } = dependencies.client.admin;
  for (const { info, load } of loaded) {
    const live = await keyspaces.describe(info.name);
    if (live?.id === info.id && live.state === KeyspaceState.KEYSPACE_LOADING)
      await keyspaces.create(info.name, { ...creationOf(load), replacesId: info.id });
  }
}

function creationOf({ contents, settings, owner, keepsAuth }: KeyspaceCreation) {
  const originId = contents.originId ?? contents.id;
  return { forLoading: true, settings: { ...settings, ...LOADING_QUOTA }, owner, originId, keepsAuth };
}

/** Identifies all that a load writes. The point stands for the keys, the leases and the remaining settings. */
function loadIdOf({ pointId, revisionMargin, contents, settings, owner, keepsAuth }: Load): string {
  const { clientCas, clientNames, passwordLogin, tokenTtlMs } = settings;
  const cas = clientCas?.certificates?.map(toLatin1) ?? [];
  // Kept users are not loaded, and replicas list them in different orders.
  const auth = keepsAuth ? "kept" : contents.auth;
  const access = [auth, cas, clientNames?.names ?? [], passwordLogin === true, tokenTtlMs ?? null, owner];
  return hash("sha256", JSON.stringify([pointId, revisionMargin, contents.id, access]), "base64url");
}

/** The keyspace that an interrupted run of the same load has left, with the quota for loading. */
async function findUnfinished(dependencies: RestoreDependencies, step: KeyspaceStep, loadId: string) {
  if (step.live?.loadId !== loadId) return undefined;
  const live = await describeExisting(dependencies, step);
  if (live?.state !== KeyspaceState.KEYSPACE_LOADING || live.loadId !== loadId) return undefined;
  return dependencies.client.admin.keyspaces.configure(live, LOADING_QUOTA);
}

async function createAndFill(
  dependencies: RestoreDependencies,
  step: KeyspaceStep,
  load: Load,
  onKeys: (count: number) => void,
): Promise<LoadedKeyspace> {
  const loadId = loadIdOf(load);
  const info =
    (await findUnfinished(dependencies, step, loadId)) ?? (await createForLoading(dependencies, step, load, loadId));
  // A failure leaves the keyspace closed for a rerun. Deleting it is unsafe, because a rerun may have opened it.
  await fill(dependencies, info, load, onKeys);
  // A replaced keyspace may have taken writes since the plan was made, and its revision must not go back.
  return { info, load, revision: Math.max(load.revision, info.revision + MIN_REVISION_STEP) };
}

/** Looks up the keyspace that now has the step's name. Throws if the plan did not allow for losing its data. */
async function describeExisting(dependencies: RestoreDependencies, step: KeyspaceStep) {
  const live = await dependencies.client.admin.keyspaces.describe(step.name);
  if (live === undefined) return undefined;
  // A killed run's creation can arrive after the plan was made. What a restore is loading is in a backup.
  if (live.state === KeyspaceState.KEYSPACE_LOADING && live.loadId !== null && live.replaced?.wasAuthEnabled !== true)
    return live;
  const planned = step.live?.id === live.id ? step.live : undefined;
  if (hasData(live) && (planned === undefined || !hasData(planned) || (live.isAuthEnabled && !planned.isAuthEnabled)))
    throw new RheaError("ALREADY_EXISTS", `keyspace ${live.name} has been written to meanwhile: stop its clients`);
  return live;
}

export async function deleteAndWait(dependencies: RestoreDependencies, live: KeyspaceInfo | undefined): Promise<void> {
  if (live === undefined) return;
  await dependencies.client.admin.keyspaces.delete(live);
  await waitUntilCleared(dependencies, live);
}

/** Waits until the rows of a deleted keyspace, or of the one that it replaces, are gone. */
async function waitUntilCleared(dependencies: RestoreDependencies, { name, id, bytes }: KeyspaceInfo): Promise<void> {
  const report = dependencies.startPhase(`deleting keyspace ${name}`, "bytes");
  for (let waitedMs = 0; waitedMs <= DELETION_TIMEOUT_MS; waitedMs += POLL_MS) {
    const current = await dependencies.client.admin.keyspaces.describe(name);
    if (current?.id !== id) return;
    if (current.state !== KeyspaceState.KEYSPACE_DELETING && current.replaced?.hasRows !== true) return;
    report(Math.max(0, bytes - current.bytes), bytes);
    await dependencies.sleep(POLL_MS);
  }
  throw new RheaError("DEADLINE_EXCEEDED", `keyspace ${name} is still being deleted`);
}

async function createForLoading(
  dependencies: RestoreDependencies,
  step: KeyspaceStep,
  load: KeyspaceCreation,
  loadId?: string,
) {
  for (let attempt = 1; ; attempt++) {
    const live = await describeExisting(dependencies, step);
    const replacesId = live?.state !== KeyspaceState.KEYSPACE_DELETING ? live?.id : undefined;
    if (replacesId === undefined) await deleteAndWait(dependencies, live);
    try {
      return await dependencies.client.admin.keyspaces.create(step.name, { ...creationOf(load), replacesId, loadId });
    } catch (thrown) {
      // Any client's call creates an absent `default`.
      if (RheaError.from(thrown).code !== "ALREADY_EXISTS" || attempt === CREATE_ATTEMPTS) throw thrown;
    }
  }
}

async function fill(
  dependencies: RestoreDependencies,
  info: KeyspaceInfo,
  { contents, settings }: Load,
  onKeys: (count: number) => void,
) {
  const { keyspaces } = dependencies.client.admin;
  if (info.replaced?.hasRows === true) await waitUntilCleared(dependencies, info);
  // Until its predecessor is cleared, a keyspace counts that one's keys.
  const started = info.replaced?.hasRows === true ? { ...info, keys: 0 } : info;
  await fillKeyspace(keyspaces, started, contents, { onProgress: ({ keys }) => onKeys(keys) });
  await keyspaces.configure(info, { quotaBytes: settings.quotaBytes ?? KEYSPACE_SETTINGS.quotaBytes.default });
}
