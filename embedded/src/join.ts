/**
 * What an embedded node adds to a store's registration with PD. `rhea-store` logs most refusals and keeps trying, but
 * an application awaits `embed` and needs an error. No operator replaces a lost store here, so its successor does.
 */
import { storeStateName, type Admin, type StoreInfo } from "@rhea/client";
import { RheaError, sleep, withClosers, type Scheduler, type TimerHandle } from "@rhea/common";
import type { PdPlan } from "./plan.js";

/** The deadline for getting a store id and being accepted. */
const FIRST_JOIN_MS = 30_000;
/** A store that has been silent for less may be restarting, or looking for PD's new leader. */
const SILENCE_MS = 30_000;
/** Allows for PD's clock running slower than this one. */
const MARGIN_MS = 500;

interface JoinDependencies {
  readonly scheduler: Scheduler;
  /** The store's name. */
  readonly name: string;
  /** Connect to PD with the credentials of the store, and of the client. */
  readonly asStore: () => Admin;
  readonly asClient: () => Admin;
  readonly hasStarted: () => boolean;
  readonly onFatal: (error: RheaError) => void;
}

interface JoinHooks {
  readonly beforeRegistering: () => Promise<readonly number[]>;
  readonly onFirstJoin: () => void;
  readonly onPhase: (phase: string) => void;
  readonly onJoinFailed: (error: RheaError) => void;
}

/** Returns the hooks for `startStore`. */
export function joinHooks(plan: PdPlan, dependencies: JoinDependencies): JoinHooks {
  const { scheduler, asStore, asClient, hasStarted, onFatal } = dependencies;
  /** Set only if PD has never accepted the store. Any other store serves without PD, and keeps trying. */
  let deadline: TimerHandle | undefined;
  let status = "";
  const failFirstJoin = (error: RheaError): void => {
    if (deadline !== undefined && !hasStarted()) onFatal(joinError(plan, error));
  };
  const onFirstJoin = (): void => {
    deadline ??= scheduler.setTimer(FIRST_JOIN_MS, () => {
      const why = `it has not accepted this node within ${FIRST_JOIN_MS} ms (${status}): see PD's log`;
      failFirstJoin(new RheaError("UNAVAILABLE", why));
    });
  };
  return {
    beforeRegistering: () =>
      withClosers(async (closers) => {
        const admin = closers.keep(asClient());
        // Both must be accepted before anything changes.
        await listStores(plan, closers.keep(asStore()));
        const replaced = await retireLostStore(plan, dependencies, await listStores(plan, admin), admin);
        await closers.close();
        onFirstJoin();
        return replaced;
      }),
    onFirstJoin,
    onPhase: (phase) => void (status = phase),
    onJoinFailed: (error) => {
      status = error.message;
      // UNAVAILABLE means that PD has been tried for 10 s.
      if (!error.retryable || error.code === "UNAVAILABLE") failFirstJoin(error);
    },
  };
}

function joinError({ store: { pd } }: PdPlan, cause: RheaError): RheaError {
  const what = `embed: cannot join the PD at ${pd.join(", ")}: ${cause.message}`;
  if (cause.code !== "DEADLINE_EXCEEDED") return new RheaError(cause.code, what, { cause });
  const advice = "A node's first start needs PD: check that rhea-pd runs there, and that both or neither use TLS";
  return new RheaError("UNAVAILABLE", `${what}. ${advice}`, { cause });
}

async function listStores(plan: PdPlan, admin: Admin): Promise<StoreInfo[]> {
  try {
    return await admin.stores({ includeTombstones: true });
  } catch (thrown) {
    throw joinError(plan, RheaError.from(thrown));
  }
}

/**
 * Retires `replacesStore`, and returns the ids of all retired stores. Throws if another store has this node's name or
 * address. Empty folders alone retire nothing, because a wrong path or an unmounted volume looks the same.
 */
async function retireLostStore(
  plan: PdPlan,
  { name, scheduler }: JoinDependencies,
  listed: readonly StoreInfo[],
  admin: Admin,
): Promise<number[]> {
  const { replacesStore, dbPath, folder } = plan;
  const address = plan.store.advertiseAddress ?? plan.address;
  const stores = listed.flatMap(({ store, connected, diskLost, lastHeartbeatMsAgo }) =>
    store === null ? [] : { ...store, connected, diskLost, lastHeartbeatMsAgo },
  );
  if (replacesStore !== undefined && !stores.some(({ storeId }) => storeId === replacesStore))
    throw new RheaError(
      "INVALID_CONFIG",
      `embed: replacesStore: PD knows no store ${replacesStore}: see rheactl stores, or remove the option if this is a new or restored cluster`,
    );
  const members = stores.filter(({ state }) => storeStateName(state) !== "tombstone");
  const lost = members.find(({ storeId }) => storeId === replacesStore);
  if (lost?.connected === true)
    throw new RheaError("INVALID_CONFIG", `embed: replacesStore: store ${lost.storeId} (${lost.name}) is running`);
  const retired = members.filter((store) => store === lost || store.diskLost);
  const other = members.find((store) => !retired.includes(store) && (store.name === name || store.address === address));
  if (other !== undefined) {
    const known = `embed: PD knows ${other.name} at ${other.address} as store ${other.storeId}`;
    if (other.connected)
      throw new RheaError("ALREADY_EXISTS", `${known}, which is running: give this node its own name and address`);
    throw new RheaError(
      "DISK_LOST",
      `${known}, but the folder ${folder} in ${dbPath} has no data. Check dbPath, raftDataPath and name. ` +
        `If that store's disk is lost, start this node with replacesStore: ${other.storeId}`,
    );
  }
  if (lost !== undefined) {
    // The same name or address shows that the id is not mistyped.
    const isConfirmed = lost.diskLost || lost.name === name || lost.address === address;
    if (!isConfirmed && lost.lastHeartbeatMsAgo < SILENCE_MS) {
      await sleep(scheduler, SILENCE_MS - lost.lastHeartbeatMsAgo + MARGIN_MS);
      requireSilent(lost, await listStores(plan, admin));
    }
    await admin.reportDiskLost(lost.storeId, { reason: `replaced by ${name}` });
    await admin.drainStore(lost.storeId);
  }
  return retired.map(({ storeId }) => storeId);
}

/** A new PD leader counts a store's silence from its own election. */
function requireSilent({ storeId, name }: { storeId: number; name: string }, listed: readonly StoreInfo[]): void {
  const info = listed.find(({ store }) => store?.storeId === storeId);
  if (info?.connected === false && info.lastHeartbeatMsAgo >= SILENCE_MS) return;
  throw new RheaError(
    "INVALID_CONFIG",
    `embed: replacesStore: store ${storeId} (${name}) may be running, because PD has not missed it for ` +
      `${SILENCE_MS} ms: check the id with rheactl stores`,
  );
}
