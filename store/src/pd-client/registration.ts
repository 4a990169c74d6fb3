/** Joins a store to its cluster: allocates its id, registers it with PD, and competes to bootstrap the first region. */
import { readWholeFile, replaceFile, retry, lostStore, type Disk, type Rng } from "@rhea/common";
import { MIN_LEVEL, PdMethods, PeerRole, StoreState, type StoreInit } from "@rhea/proto";
import { createIdentity, type IdentityDirectories } from "@rhea/raft";
import type { StoreEngineCore } from "../engine/store-engine.js";
import type { PdChannel } from "./pd-channel.js";

/** A first start waits this long for PD before it gives up. */
const FIRST_CONTACT_MS = 120_000;
const CALL_MS = 10_000;
const RECORDS_POLL_MS = 1_000;
/** The part of a channel to PD that registration uses. */
export type PdCalls = Pick<PdChannel, "call">;

const PREPARING = "preparing.json";
/** An empty file: this store, which has no region, has seen that its cluster has some. */
const BOOTSTRAP_MARKER = "cluster-has-begun";

/**
 * Gets a store id for a store that has none and writes its identity. Without a cluster id it joins the cluster that
 * answers. Throws DISK_LOST if PD knows a store of this name: then this disk was lost, and continuing would mean a
 * second vote.
 */
export async function registerStore(
  pd: PdCalls,
  directories: IdentityDirectories,
  who: {
    readonly clusterId: number | undefined;
    readonly name: string;
    /** Stores of this name whose data is known to be lost or set aside. */
    readonly replaces?: readonly number[] | undefined;
  },
  rng: Rng,
): Promise<void> {
  const request = { header: { clusterId: who.clusterId ?? 0 } };
  const { clusterId } = await pd.call(PdMethods.ClusterInfo, request, FIRST_CONTACT_MS);
  const header = { clusterId };
  const { stores } = await pd.call(PdMethods.GetStores, { header }, CALL_MS);
  const known = stores.find(
    ({ store }) =>
      store?.name === who.name && store.state !== StoreState.STORE_TOMBSTONE && !who.replaces?.includes(store.storeId),
  )?.store;
  if (known !== undefined && known !== null) {
    throw lostStore(
      "DISK_LOST",
      `PD knows ${who.name} as store ${known.storeId}, but ${directories.dataDirectory} has no identity: its disk was lost`,
    );
  }
  const { firstId } = await pd.call(PdMethods.AllocId, { header, count: 1 }, CALL_MS);
  await createIdentity(directories, {
    clusterId,
    name: who.name,
    storeId: firstId,
    uuid: rng.bytes(16).toString("hex"),
  });
}

/**
 * Repeats `attempt` for as long as PD has lost its metadata or has yet to be initialized: an administrator sees to
 * that, and nothing is wrong with this store.
 */
export async function whenPdHasRecords(
  pd: Pick<PdChannel, "pause">,
  attempt: () => Promise<void>,
  onWait: (why: string) => void,
): Promise<void> {
  await retry(attempt, {
    isRetryable: ({ code }) => code === "PD_RECORDS_LOST" || code === "NOT_BOOTSTRAPPED",
    beforeRetry({ message }) {
      onWait(message);
      return pd.pause(RECORDS_POLL_MS);
    },
  });
}

/**
 * Whether PD has ever accepted this store. An identity does not show that, because it is written first. Only PD raises
 * the feature level above the floor, and tells a store of the others.
 */
export function hasEverJoined(
  engine: Pick<StoreEngineCore, "storeId" | "featureLevel" | "hasHistory">,
  knownStores: readonly StoreInit[],
): boolean {
  const knowsOthers = knownStores.some(({ storeId }) => storeId !== engine.storeId);
  return engine.featureLevel > MIN_LEVEL || engine.hasHistory() || knowsOthers;
}

export interface JoinOptions {
  readonly pd: PdCalls;
  readonly engine: StoreEngineCore;
  readonly store: StoreInit;
  readonly clusterId: number;
  readonly disk: Disk;
  readonly dataDirectory: string;
}

/**
 * Registers the store and bootstraps the cluster if needed. Idempotent.
 *
 * The first region is created only after PD has recorded it, so a store that loses the race has nothing to undo. A
 * store that has ever held or seen a region never bootstraps, whatever PD says, because a second first region would
 * overlap existing data.
 */
export async function joinCluster(options: JoinOptions): Promise<void> {
  const { pd, store, clusterId, engine } = options;
  const header = { clusterId };
  const { logEnd } = engine;
  const request = { header, store, hasHistory: engine.hasHistory(), logEnd };
  const { featureLevel } = await pd.call(PdMethods.PutStore, request, CALL_MS);
  // Before the store gets a region, which would refuse newer commands until the first heartbeat.
  await engine.raiseFeatureLevel(featureLevel);
  // Once the store has held a region, the bootstrap file is obsolete, even if damaged.
  const prepared = engine.hasHistory() ? undefined : await readPreparing(options);
  const info = await pd.call(PdMethods.ClusterInfo, { header }, CALL_MS);
  if (info.restore) engine.restoreGate.set(true);
  // A PD that has lost the bootstrap record has also lost this store's incarnations, so it cannot verify the disk.
  if (info.bootstrapped || !engine.hasHistory()) engine.host.admit();
  if (!engine.hasHistory()) {
    if (info.bootstrapped && prepared === undefined) return writeBootstrapMarker(options);
    if (await hasBootstrapMarker(options)) return;
    const { regionId, peerId } = prepared ?? (await newIds(options));
    const everything = { regionId, startKey: new Uint8Array(0), endKey: new Uint8Array(0) };
    const peers = [{ peerId, storeId: engine.storeId, role: PeerRole.VOTER }];
    const region = { ...everything, epoch: { confVer: 1, version: 1 }, peers };
    const { won, restore } = await pd.call(PdMethods.Bootstrap, { header, store, region }, CALL_MS);
    if (restore) engine.restoreGate.set(true);
    // A leader elsewhere may have given this store a peer meanwhile.
    if (won && !engine.hasHistory()) await engine.createRegion({ ...everything, voters: peers });
    if (!won) await writeBootstrapMarker(options);
  }
  await forgetPreparing(options);
}

async function hasBootstrapMarker({ disk, dataDirectory }: JoinOptions): Promise<boolean> {
  return (await disk.stat(`${dataDirectory}/${BOOTSTRAP_MARKER}`)) !== undefined;
}

async function writeBootstrapMarker(options: JoinOptions): Promise<void> {
  if (!(await hasBootstrapMarker(options)))
    await replaceFile(options.disk, options.dataDirectory, BOOTSTRAP_MARKER, Buffer.alloc(0));
}

async function forgetPreparing({ disk, dataDirectory }: JoinOptions): Promise<void> {
  if ((await disk.stat(`${dataDirectory}/${PREPARING}`)) === undefined) return;
  await disk.remove(`${dataDirectory}/${PREPARING}`);
  await disk.syncDir(dataDirectory);
}

interface Preparing {
  readonly regionId: number;
  readonly peerId: number;
}

/** The ids of an earlier bootstrap attempt. After a crash the store retries with them, because it may have won. */
async function readPreparing({ disk, dataDirectory }: JoinOptions): Promise<Preparing | undefined> {
  const path = `${dataDirectory}/${PREPARING}`;
  if ((await disk.stat(path)) === undefined) return undefined;
  try {
    const prepared = JSON.parse((await readWholeFile(disk, path)).toString()) as Partial<Preparing> | null;
    const { regionId, peerId } = prepared ?? {};
    if (regionId !== undefined && peerId !== undefined) return { regionId, peerId };
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
  }
  const advice = "this store holds nothing yet, replace it under a new name";
  throw lostStore("CORRUPTION", `${path}: the file is damaged`, { advice, details: { file: path } });
}

async function newIds(options: JoinOptions): Promise<Preparing> {
  const { firstId } = await options.pd.call(
    PdMethods.AllocId,
    { header: { clusterId: options.clusterId }, count: 2 },
    CALL_MS,
  );
  const preparing = { regionId: firstId, peerId: firstId + 1 };
  await replaceFile(options.disk, options.dataDirectory, PREPARING, Buffer.from(JSON.stringify(preparing)));
  return preparing;
}
