import { isMember, isServing, type Context, type JudgedStore } from "./judge.js";
import { outdatedOf } from "./member-facts.js";
import type { OpenHost } from "./observed.js";
import { chooseVictim, isRegistered, type RegisteredStore } from "./victim.js";

/** A host counts as back when it has been ready for this long. */
const BACK_MS = 300_000;
/** The new store is given up if it has not registered after this long. */
const PATIENCE_MS = 600_000;

/**
 * Says why one store more than `wanted` is needed for now, or undefined: two stores share a host, and another host has come (back) and has none. The
 * new store is spread to there. Once it has registered it is one too many, and the scale-in drains a store of the fullest host.
 *
 * It cannot loop, wherever the new store lands, and needs no memory: each host that became ready after the stores were made is worth one new store,
 * and ordinals, which never go back, count those that were made.
 */
export function crowding(context: Context, wanted: number): string | undefined {
  const { observed, desired, now } = context;
  // The autoscaler would take the extra store for one of its own.
  if (context.view === undefined || desired.autoscale !== undefined) return undefined;
  const members = context.stores.filter(isMember);
  const settled = members.filter(isRegistered);
  if (settled.length !== wanted || members.length > wanted + 1) return undefined;
  const crowded = settled.filter((store) => sharesHost(store, settled));
  const [first] = crowded;
  if (first === undefined) return undefined;
  const back = (observed.openHosts ?? []).filter(({ readySinceMs }) => now - readySinceMs >= BACK_MS);
  const rooms = back.filter(({ host }) => !standsOn(settled, host.name));
  const [room] = rooms.toSorted((a, b) => b.readySinceMs - a.readySinceMs);
  if (room === undefined || !rooms.every((one) => relieves(one, settled, first, context))) return undefined;
  const left = triesLeft(room, back, settled, context);
  const coming = members.find((store) => !isRegistered(store));
  const isDue =
    coming === undefined
      ? left > 0 && (isCalm(context) || lacksDomain(context))
      : left >= 0 && now - (coming.record.createdMs ?? -Infinity) < PATIENCE_MS;
  const host = first.record.host?.name ?? "";
  const names = crowded.filter(({ record }) => record.host?.name === host).map(({ record }) => record.name);
  return isDue
    ? `${names.join(" and ")} share host ${host}, and ${room.host.name} has none: one is replaced`
    : undefined;
}

function standsOn(stores: readonly JudgedStore[], hostName: string | undefined): boolean {
  return hostName !== undefined && stores.some(({ record }) => record.host?.name === hostName);
}

function sharesHost(store: JudgedStore, stores: readonly JudgedStore[]): boolean {
  const others = stores.filter((other) => other !== store);
  return standsOn(others, store.record.host?.name);
}

/** Whether a new store on this host would make the scale-in choose one that shares its host: `topologyKeys` may say that zones matter more, or hosts not at all. */
function relieves(
  { host }: OpenHost,
  stores: readonly RegisteredStore[],
  like: RegisteredStore,
  context: Context,
): boolean {
  const added = { ...like, record: { ...like.record, host }, pd: { ...like.pd, regionCount: 0 } };
  const victim = chooseVictim([added, ...stores], context);
  return victim !== undefined && victim !== added && sharesHost(victim, stores);
}

/** Empty hosts that came after the youngest store that is older than `room`, less the stores that were made since. */
function triesLeft(
  room: OpenHost,
  back: readonly OpenHost[],
  stores: readonly JudgedStore[],
  { observed }: Context,
): number {
  const older = stores.filter(({ record }) => (record.createdMs ?? Infinity) < room.readySinceMs);
  const [youngest] = older.map(({ record }) => record).sort((a, b) => b.ordinal - a.ordinal);
  if (youngest?.createdMs === undefined) return -1;
  const { createdMs, ordinal } = youngest;
  const hosts = back.filter(({ host, readySinceMs }) => readySinceMs > createdMs && !standsOn(older, host.name));
  return hosts.length - (observed.nextOrdinal - 1 - ordinal);
}

/** Nothing else is wrong or under way. */
function isCalm({ stores, view }: Context): boolean {
  const isFine = (store: JudgedStore) =>
    isServing(store) && !store.isLeaving && outdatedOf(store.record.process) === undefined;
  return stores.every(isFine) && view?.regions.every(({ isFullyReplicated }) => isFullyReplicated) === true;
}

/** The isolation level keeps a voter missing, since the replacement stands beside another store: there is no calm until a store stands elsewhere. */
function lacksDomain({ stores, view }: Context): boolean {
  const isStuck = view?.regions.some(({ isolationProblem = "" }) => isolationProblem !== "") === true;
  return isStuck && stores.every((store) => isServing(store) || store.verdict.kind === "dead");
}
