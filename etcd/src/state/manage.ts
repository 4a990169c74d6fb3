/**
 * Applies administrators' commands that create, load, configure and delete a keyspace. Each is idempotent and names the
 * keyspace by its ID. The ID keeps a late retry from changing a newer keyspace of the same name.
 *
 * A keyspace goes from absent to serving, directly or through loading, and back through deleting. A replacement takes
 * it to loading under a new ID. Nothing is rolled back, so each command makes its checks before its first write.
 */
import { toLatin1 } from "@rhea/common";
import {
  KEPT_AUTH_LEVEL,
  KEYSPACE_LOAD_LIMITS,
  KEYSPACE_SETTINGS,
  KeyspaceAction,
  KeyspaceState as Phase,
  ManageKeyspaceRequest,
  TENANT_WEIGHT,
  weightOf,
  weightProblem,
  rulesAt,
  type KeyspaceInfoInit,
  type KeyspaceSettings,
} from "@rhea/proto";
import { KeyValue, LeaseGrantRequest, LeaseRequest } from "@rhea/proto/etcd";
import { CODE, EtcdError, decode } from "../status.js";
import type { Work } from "../work.js";
import { classifyCa } from "./client-access.js";
import type { ApplyContext } from "./command.js";
import { compactTo } from "./compaction.js";
import { saveFormerRevision, takeFormerRevision } from "./former-revision.js";
import type { KeyspaceState } from "./keyspace-state.js";
import { LEASE_TTL, endLease, startLease } from "./lease-commands.js";
import { invalid, isValidPut, refused, requireLoading, requireRoom } from "./load-checks.js";
import { loadAuth, setPassword } from "./manage-auth.js";
import { REPLAY_START, isPlaceholder, replay, requireCutover, setCutover, unloadLease } from "./replay.js";
import { checkTokenTtl, revokeTokens } from "./tokens.js";

const LIMITS = {
  cas: 8,
  caBytes: 4_096,
  names: 64,
  nameLength: 253,
  ownerLength: 512,
  ...KEYSPACE_LOAD_LIMITS,
} as const;
const NUMBERS = ["quotaBytes", "historyMs", "progressMs", "maxRequestBytes", "maxTxnOps", "tokenTtlMs"] as const;
const ACTIONS: readonly number[] = Object.values(KeyspaceAction);

/**
 * Validates a request before it is proposed. The receiving store checks too, because an older leader would propose
 * fields that it does not know.
 */
export function checkManagement(request: ManageKeyspaceRequest): void {
  const { action, id, settings, owner, keys, leases, revision } = request;
  if (!ACTIONS.includes(action)) throw invalid(request, `this store knows no action ${action}; upgrade it`);
  if (action !== KeyspaceAction.KEYSPACE_DESCRIBE && (id < 1 || !Number.isSafeInteger(id)))
    throw invalid(request, `${id} is no id`);
  if ((owner ?? "").length > LIMITS.ownerLength)
    throw invalid(request, `its owner may have ${LIMITS.ownerLength} characters`);
  if (keys.length + leases.length + request.endedLeases.length > LIMITS.rows)
    throw invalid(request, `load ${LIMITS.rows} rows at a time`);
  if (revision > LIMITS.revision) throw invalid(request, `revision ${revision} is above ${LIMITS.revision}`);
  for (const setting of NUMBERS) {
    const [value, { min, max }] = [settings?.[setting] ?? null, KEYSPACE_SETTINGS[setting]];
    if (value !== null && (value < min || value > max))
      throw invalid(request, `${setting} is ${value}; allowed: ${min} to ${max}`);
  }
  const problem = weightProblem(settings);
  if (problem !== undefined) throw invalid(request, problem);
  checkTokenTtl(request);
  checkClientSettings(request);
  checkReplacement(request);
  checkReplay(request);
}

function checkReplay(request: ManageKeyspaceRequest): void {
  const { follows, forLoading, replacesId, cutoverId } = request;
  if (follows !== null && (!forLoading || replacesId !== null || follows.length > LIMITS.nameLength))
    throw invalid(request, `follows needs forLoading, no replacesId, and at most ${LIMITS.nameLength} characters`);
  if (cutoverId !== null && !Number.isSafeInteger(cutoverId)) throw invalid(request, `${cutoverId} is no id`);
}

function checkReplacement(request: ManageKeyspaceRequest): void {
  const { replacesId, originId, loadId, forLoading } = request;
  const ids = [replacesId, originId].filter((id) => id !== null);
  for (const id of ids) if (id < 1 || !Number.isSafeInteger(id)) throw invalid(request, `${id} is no id`);
  if (ids.length > 0 && !forLoading) throw invalid(request, "replacesId and originId need forLoading");
  if (loadId !== null && (!forLoading || loadId.length > LIMITS.nameLength))
    throw invalid(request, `loadId needs forLoading, and at most ${LIMITS.nameLength} characters`);
}

function checkClientSettings(request: ManageKeyspaceRequest): void {
  const { name, settings } = request;
  const cas = settings?.clientCas?.certificates ?? [];
  if (cas.length > LIMITS.cas || cas.some(({ length }) => length > LIMITS.caBytes))
    throw invalid(request, `it may have ${LIMITS.cas} client CAs of ${LIMITS.caBytes} bytes`);
  const kinds = cas.map((der) => classifyCa(der, name));
  if (kinds.includes("invalid")) throw invalid(request, "each client CA must be the certificate of a CA, in DER");
  const names = settings?.clientNames?.names ?? [];
  if (names.length > LIMITS.names || names.some(({ length }) => length === 0 || length > LIMITS.nameLength))
    throw invalid(request, `it may have ${LIMITS.names} client names of 1 to ${LIMITS.nameLength} characters`);
  if (names.some((one) => one !== "*" && one.includes("*")))
    throw invalid(request, "client names are not patterns: give exact names, or * alone");
}

export function* manage({ state, request: bytes, timestamp, secret, featureLevel }: ApplyContext): Work<void> {
  const request = decode(ManageKeyspaceRequest, bytes);
  const { record } = state;
  if (request.action === KeyspaceAction.KEYSPACE_CREATE) {
    create(state, request, featureLevel);
    return;
  }
  const exists = record.id === request.id && record.state !== Phase.KEYSPACE_DELETING;
  if (request.action === KeyspaceAction.KEYSPACE_DELETE) {
    if (!exists) return;
    saveFormerRevision(state, featureLevel);
    state.update({ state: Phase.KEYSPACE_DELETING });
    return;
  }
  if (!exists) throw new EtcdError(CODE.notFound, `keyspace ${request.name} with id ${request.id} does not exist`);
  if (request.action === KeyspaceAction.KEYSPACE_CONFIGURE) {
    state.update({ settings: merged(record.settings, request.settings), owner: request.owner ?? record.owner });
    if ((state.record.settings?.tokenTtlMs ?? 0) !== (record.settings?.tokenTtlMs ?? 0)) revokeTokens(state);
    if (record.isOutOfSpace && !state.keepsAlarm) state.update({ isOutOfSpace: false });
  } else if (record.replaced?.hasRows === true)
    throw refused(request, "the rows of the keyspace that it replaces are still being deleted: retry soon");
  else if (request.action === KeyspaceAction.KEYSPACE_SET_PASSWORD) setPassword(state, request);
  else if (request.action === KeyspaceAction.KEYSPACE_REPLAY) yield* replay(state, request);
  else if (request.action === KeyspaceAction.KEYSPACE_SET_CUTOVER) yield* setCutover(state, request);
  else {
    requireCutover(state, request);
    if (request.action === KeyspaceAction.KEYSPACE_LOAD) yield* load(state, request, timestamp);
    else if (request.action === KeyspaceAction.KEYSPACE_LOAD_AUTH) yield* loadAuth(state, request, secret);
    else yield* open(state, request, timestamp);
  }
}

function create(state: KeyspaceState, request: ManageKeyspaceRequest, featureLevel: number): void {
  const { name, id, owner, settings, forLoading, replacesId, originId, follows } = request;
  const { record } = state;
  const phase = forLoading ? Phase.KEYSPACE_LOADING : Phase.KEYSPACE_SERVING;
  const loadId = rulesAt(featureLevel).recordsLoadId ? request.loadId : null;
  const created = {
    state: phase,
    id,
    originId,
    loadId,
    owner: owner ?? "",
    settings: merged(null, settings),
    authRevision: 1,
  };
  if (record.state === Phase.KEYSPACE_ABSENT) {
    const compactedRevision = forLoading ? 0 : takeFormerRevision(state);
    state.reset({ ...created, compactedRevision, follows, replayed: follows === null ? null : REPLAY_START });
  } else if (record.id === replacesId && record.id !== id && record.state !== Phase.KEYSPACE_DELETING) {
    // The name is never absent, so nothing can create an empty keyspace in between. The compacted revision keeps the
    // old revision once its rows are gone. During a deletion, replicas that have restarted no longer agree on it.
    const wasAuthEnabled = record.replaced?.wasAuthEnabled ?? record.isAuthEnabled;
    // A rollback that is run again must not lose the users that its first run has kept.
    const keepsAuth = featureLevel >= KEPT_AUTH_LEVEL && (request.keepsAuth || record.replaced?.keepsAuth === true);
    const { isAuthEnabled, authRevision, tokenSecret } = record;
    state.reset({
      ...created,
      ...(keepsAuth && { isAuthEnabled, authRevision, tokenSecret }),
      compactedRevision: state.revision,
      replaced: { hasRows: true, wasAuthEnabled, keepsAuth },
    });
  } else if (record.id !== id || record.state === Phase.KEYSPACE_DELETING) {
    const how = record.state === Phase.KEYSPACE_DELETING ? "is still being deleted: retry soon" : "exists already";
    throw new EtcdError(CODE.alreadyExists, `keyspace ${name} ${how}`);
  }
}

function merged(before: KeyspaceSettings | null, change: KeyspaceSettings | null): KeyspaceSettings {
  const of = (key: (typeof NUMBERS)[number]) => change?.[key] ?? before?.[key] ?? KEYSPACE_SETTINGS[key].default;
  const clientCas = change?.clientCas ?? before?.clientCas ?? { certificates: [] };
  const wanted = change?.weight ?? weightOf(before);
  // Defaults of the newer settings are omitted, so that older replicas write the same bytes.
  const weight = wanted === TENANT_WEIGHT.default ? null : wanted;
  const limit = (key: (typeof NUMBERS)[number]) => (of(key) === KEYSPACE_SETTINGS[key].default ? null : of(key));
  const names = (change?.clientNames ?? before?.clientNames)?.names ?? [];
  return {
    quotaBytes: of("quotaBytes"),
    historyMs: of("historyMs"),
    progressMs: of("progressMs"),
    clientCas,
    weight,
    maxRequestBytes: limit("maxRequestBytes"),
    maxTxnOps: limit("maxTxnOps"),
    tokenTtlMs: limit("tokenTtlMs"),
    passwordLogin: (change?.passwordLogin ?? before?.passwordLogin) === true ? true : null,
    clientNames: names.length === 0 ? null : { names },
  };
}

function* load(state: KeyspaceState, request: ManageKeyspaceRequest, timestamp: number): Work<void> {
  requireLoading(state, request);
  if (state.record.replayed !== null && request.keys.length > 0) throw refused(request, "it is loaded with history");
  const leases = request.leases.map((bytes) => decode(LeaseGrantRequest, bytes));
  const endedLeases = request.endedLeases.map((bytes) => decode(LeaseRequest, bytes));
  const isNew = ({ key }: KeyValue): boolean => state.index.get(toLatin1(key)) === undefined;
  const keys = request.keys.map((bytes) => decode(KeyValue, bytes)).filter(isNew);
  const loadedLeaseIds = new Set(leases.map(({ id }) => id));
  if (leases.some(({ id, ttl }) => id === 0n || ttl > LEASE_TTL.max)) throw invalid(request, "a lease is malformed");
  for (const kv of keys) {
    const { modRevision, lease } = kv;
    if (!isValidPut(kv)) throw invalid(request, `a key with revision ${modRevision} is malformed`);
    if (lease !== 0n && !state.leases.has(lease) && !loadedLeaseIds.has(lease))
      throw invalid(request, `a key is held by lease ${lease.toString(16)}, which was not loaded`);
  }
  requireRoom(state, request, keys);
  for (const { id, ttl } of leases) {
    const known = state.leases.get(id);
    if (known === undefined || isPlaceholder(known)) startLease(state, id, Math.max(ttl, LEASE_TTL.min), timestamp);
  }
  for (const kv of keys) {
    if (isNew(kv)) state.import(kv);
    yield;
  }
  for (const { id } of endedLeases) {
    const lease = state.leases.get(id);
    if (lease !== undefined && state.record.follows !== null) unloadLease(state, lease);
    else if (lease !== undefined) yield* endLease(state, lease);
    yield;
  }
}

/** Opens a loaded keyspace. Leases restart, because nobody could renew them before. */
function* open(state: KeyspaceState, request: ManageKeyspaceRequest, timestamp: number): Work<void> {
  if (state.record.state !== Phase.KEYSPACE_LOADING) return;
  const { replayed } = state.record;
  if (request.revision < state.revision + Number(replayed === null))
    throw invalid(request, `it cannot begin at revision ${request.revision}: its keys reach ${state.revision}`);
  if (replayed !== null && replayed.sub > 0) throw refused(request, `revision ${replayed.revision + 1} is incomplete`);
  if ([...state.leases.values()].some(isPlaceholder)) throw refused(request, "a key's lease was not loaded");
  for (const { id, ttlSeconds } of state.leases.values()) {
    startLease(state, id, ttlSeconds, timestamp);
    yield;
  }
  const floor = takeFormerRevision(state);
  const revision = Math.max(request.revision, floor);
  // A loaded history is not the one that clients of the former keyspace have seen.
  if (replayed !== null && floor > state.record.compactedRevision) compactTo(state, floor);
  const start = replayed === null ? { compactedRevision: revision } : { openedRevision: revision };
  state.update({
    ...start,
    state: Phase.KEYSPACE_SERVING,
    replaced: null,
    replayed: null,
    follows: null,
    cutoverId: null,
    loadId: null,
  });
}

/** The fields of a KeyspaceInfo that come from the replicated state. */
export function describe(state: KeyspaceState): KeyspaceInfoInit {
  const { state: phase, id, owner, settings, compactedRevision, isOutOfSpace, isAuthEnabled, replaced } = state.record;
  const { replayed, follows, cutoverId, loadId } = state.record;
  const stats = {
    replayed,
    follows,
    cutoverId,
    loadId,
    revision: state.revision,
    keys: state.index.liveKeys,
    leases: state.leases.size,
    bytes: state.bytes,
  };
  return { state: phase, id, owner, settings, compactedRevision, isOutOfSpace, isAuthEnabled, replaced, ...stats };
}
