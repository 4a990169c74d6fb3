/**
 * The key layout in the storage engine (docs/internals/formats.md): one namespace byte, then the user key, which
 * `userKeyOf` finds. Keys carry no region id, so a split moves no data. Store-local keys use big-endian ids.
 */
import { prefixRange, type KeyRange } from "@rhea/common";
import { ROW_KINDS, engineRange } from "@rhea/proto";

/** The store's own records. */
const LOCAL = "L";
export const DATA = ROW_KINDS.values.prefix;
export const HISTORY = ROW_KINDS.history.prefix;
export const VERSIONS = ROW_KINDS.versions.prefix;
export const POLICIES = ROW_KINDS.policies.prefix;
export const LOCKS = ROW_KINDS.locks.prefix;
export const SEQUENCES = ROW_KINDS.sequences.prefix;
export const KEYSPACES = ROW_KINDS.keyspaces.prefix;
export const INTENTS = ROW_KINDS.intents.prefix;
export const TXN_RECORDS = ROW_KINDS.txnRecords.prefix;
/** The namespaces that hold a region's replicated state by user key. */
export const USER_NAMESPACES = Object.values(ROW_KINDS).map(({ prefix }) => prefix);

const REGION = `${LOCAL}r`;
const APPLY_STATE = `${LOCAL}a`;
const SESSION = `${LOCAL}s`;
const BATCH_MARKER = `${LOCAL}m`;
const PENDING_CLEAR = `${LOCAL}c`;
const RANGE_TOMBSTONE = `${LOCAL}d`;
const RETAINED = `${LOCAL}k`;
const RETAINED_SESSION = `${LOCAL}t`;
const MERGED = `${LOCAL}g`;
const CHANGE_LOG = `${LOCAL}v`;
const CHANGE_CHUNK = `${LOCAL}w`;
const EXPIRY_INDEX = `${LOCAL}i`;
const EXPIRY_RUN = `${LOCAL}e`;
/** Key of the last known cluster feature level. */
export const FEATURE_LEVEL_KEY = `${LOCAL}f`;
/** Without PD: the feature level at which the cluster may begin. */
export const FIRST_LEVEL_KEY = `${LOCAL}j`;
/** Present while the cluster is being restored. */
export const RESTORE_GATE_KEY = `${LOCAL}b`;
/** Present once the store has raised counters because it started from copied files. */
export const SKIPPED_REVISIONS_KEY = `${LOCAL}q`;
/** Present while the cluster has a standby, so that the store starts closed. */
export const PRIMARY_CHECK_KEY = `${LOCAL}p`;
/** Present until this store has compared its regions' replicas after the upgrade from release 0.1.0. */
export const UPGRADE_COMPARISONS_KEY = `${LOCAL}u`;
/**
 * A constant part of session keys. The tables of a merged region differ in their record IDs instead
 * (`sessions/region-sessions.ts`).
 */
const FIRST_TABLE = "\x00\x00\x00\x00";

function bigEndian(id: number): string {
  const high = Math.floor(id / 0x1_0000_0000);
  const low = id >>> 0;
  return String.fromCharCode(
    (high >>> 24) & 255,
    (high >>> 16) & 255,
    (high >>> 8) & 255,
    high & 255,
    (low >>> 24) & 255,
    (low >>> 16) & 255,
    (low >>> 8) & 255,
    low & 255,
  );
}

function idAt(key: string, at: number): number {
  let id = 0;
  for (let i = at; i < at + 8; i++) id = id * 256 + key.charCodeAt(i);
  return id;
}

/** A user range [start, end) within a namespace; an empty `end` is the end of the namespace. */
export function namespaceRange(namespace: string, start: string, end: string): KeyRange {
  return engineRange(namespace, { start, end });
}

/** Key of a region's record. */
export const regionKey = (regionId: number): string => REGION + bigEndian(regionId);
/** Key of the tombstone of a region that was merged into another. */
export const mergedKey = (regionId: number): string => MERGED + bigEndian(regionId);
/** Key of a region's apply state. */
export const applyStateKey = (regionId: number): string => APPLY_STATE + bigEndian(regionId);
/** Key of one client's session in a region. `clientId`: Latin-1. */
export const sessionKey = (regionId: number, clientId: string): string =>
  SESSION + bigEndian(regionId) + FIRST_TABLE + clientId;
/** Key of the marker of engine batch `sequence`. */
export const batchMarkerKey = (sequence: number): string => BATCH_MARKER + bigEndian(sequence);
/** Key of a range that must still be cleared. */
export const pendingClearKey = (sequence: number): string => PENDING_CLEAR + bigEndian(sequence);
/** Key of the range tombstone that begins at the engine key `start`. */
export const rangeTombstoneKey = (start: string): string => RANGE_TOMBSTONE + start;

/** Key of the record of a removed replica's retained data. */
export const retainedKey = (id: number): string => RETAINED + bigEndian(id);
/** Key of a client session within retained data. `clientId` is Latin-1. Laid out like {@link sessionKey}. */
export const retainedSessionKey = (id: number, clientId: string): string =>
  RETAINED_SESSION + bigEndian(id) + FIRST_TABLE + clientId;
/** Key of the record of a log of changes. */
export const changeLogKey = (logId: number): string => CHANGE_LOG + bigEndian(logId);
/** Key of the chunk of that log which ends before this step and user key. */
export const changeChunkKey = (logId: number, to: { readonly step: number; readonly key: string }): string =>
  CHANGE_CHUNK + bigEndian(logId) + bigEndian(to.step) + to.key;
/** Key of the record of a replica's expiry index. */
export const expiryIndexKey = (regionId: number): string => EXPIRY_INDEX + bigEndian(regionId);
/** Key of a chunk in a run of an expiry index. `earliest`: the least expiry in it. */
export const expiryChunkKey = (runId: number, earliest: number, sequence: number): string =>
  EXPIRY_RUN + bigEndian(runId) + bigEndian(earliest) + bigEndian(sequence);
/** Key of a run's record. It follows the chunks, so that their iterator stops before the next run's tombstones. */
export const expiryRunKey = (runId: number): string => `${EXPIRY_RUN}${bigEndian(runId)}\xff`;
/** All rows of the runs with IDs in [fromId, toId). */
export function expiryRunsRange(fromId: number, toId: number): KeyRange {
  return { start: EXPIRY_RUN + bigEndian(fromId), end: EXPIRY_RUN + bigEndian(toId) };
}
/** How long this store has run, over all its starts. */
export const RUNNING_TIME_KEY = `${LOCAL}o`;

export const REGION_RANGE: KeyRange = prefixRange(REGION);
/** The size sample. Each key is `start` and an engine key. */
export const SAMPLE_RANGE: KeyRange = prefixRange(`${LOCAL}z`);
export const BATCH_MARKER_RANGE: KeyRange = prefixRange(BATCH_MARKER);
export const PENDING_CLEAR_RANGE: KeyRange = prefixRange(PENDING_CLEAR);
export const RANGE_TOMBSTONE_RANGE: KeyRange = prefixRange(RANGE_TOMBSTONE);
export const CHANGE_LOG_RANGE: KeyRange = prefixRange(CHANGE_LOG);
export const EXPIRY_INDEX_RANGE: KeyRange = prefixRange(EXPIRY_INDEX);
/** All records of retained data. */
export const RETAINED_RANGE: KeyRange = prefixRange(RETAINED);
/** All store-local records. Each has a version and checksum header. */
export const LOCAL_RANGE: KeyRange = prefixRange(LOCAL);
/** The rows that `rheactl offline data verify` can decode. For other records it verifies only the checksum. */
export const KNOWN_RANGES: readonly KeyRange[] = [
  ...USER_NAMESPACES,
  REGION,
  APPLY_STATE,
  SESSION,
  BATCH_MARKER,
  PENDING_CLEAR,
  RETAINED,
  RETAINED_SESSION,
  CHANGE_LOG,
  CHANGE_CHUNK,
  FEATURE_LEVEL_KEY,
  RESTORE_GATE_KEY,
  PRIMARY_CHECK_KEY,
  SKIPPED_REVISIONS_KEY,
].map(prefixRange);
/** All sessions of the retained data with this `id`. */
export function retainedSessionRange(id: number): KeyRange {
  return { start: RETAINED_SESSION + bigEndian(id), end: RETAINED_SESSION + bigEndian(id + 1) };
}
export function sessionRange(regionId: number): KeyRange {
  return { start: SESSION + bigEndian(regionId), end: SESSION + bigEndian(regionId + 1) };
}

/** The client id (Latin-1) in a session's key. */
export const clientIdOfKey = (key: string): string => key.slice(SESSION.length + 8 + FIRST_TABLE.length);
/** The number in the key of a region's record, a batch marker, a pending clear, retained data or a log of changes. */
export const sequenceOfKey = (key: string): number => idAt(key, 2);
/** Where the chunk under this key ends. */
export const positionOfChunkKey = (key: string): { step: number; key: string } => ({
  step: idAt(key, CHANGE_CHUNK.length + 8),
  key: key.slice(CHANGE_CHUNK.length + 16),
});

/** The engine ranges that hold a range of user keys. */
export const rowRanges = ({ start, end }: KeyRange): KeyRange[] =>
  USER_NAMESPACES.map((namespace) => namespaceRange(namespace, start, end));
