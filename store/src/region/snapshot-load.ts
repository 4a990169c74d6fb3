/**
 * Installs a received raft snapshot in place of a region's state. Every step is idempotent, so it can be redone after a
 * crash.
 *
 * The files are verified before any row changes. The rows are then replaced over many engine batches, during which the
 * region serves no reads. The apply state is written last, so after a crash the applied index is still below the
 * snapshot's, and the install runs again.
 */
import { InvariantError, RheaError, crc32, readWholeFile, subtractRanges, type DiskFile } from "@rhea/common";
import { keyspaceAt } from "@rhea/proto";
import type { SavedSnapshot, SnapshotFiles } from "@rhea/raft";
import { ChangesInstaller } from "../changelog/snapshot-changes.js";
import { createYielder } from "../base/time-slices.js";
import type { RegionDescriptor } from "../format/descriptor.js";
import { applyStateKey, regionKey, rowRanges, sessionKey, sessionRange } from "../format/keys.js";
import { encodeApplyState, encodeRegionRecord, type RegionRecord } from "../format/region-record.js";
import { decodeSession } from "../format/session-record.js";
import { HEADER_BYTES, decodeFrame, frameLength, type JournalOperation } from "../kv/journal.js";
import { sampledRanges } from "../overlay/key-sample.js";
import { SnapshotIndexer } from "./expiry/snapshot-indexer.js";
import { checkEpochRises, checkNoOverlap } from "./invariants.js";
import { ownersAndMergeTargets } from "./merge/claims.js";
import type { Region } from "./region.js";
import { RegionSessions } from "../sessions/region-sessions.js";
import {
  CHANGES_KEY,
  SESSION_PREFIX,
  SNAPSHOT_FILES,
  decodeManifest,
  snapshotDamaged,
  type SnapshotManifest,
} from "./snapshot-format.js";
import { PolicyIndex } from "./policies/policy-index.js";
import { IntentIndex } from "./transactions/intent-index.js";

/**
 * LevelDB writes data twice, to its log and to its tables. The snapshot's receiver has already checked for more free
 * space than that.
 */
const ENGINE_COPIES = 2;
/** Installs decode rows while the engine writes earlier ones, until the overlay holds this much. */
const MAX_BUFFERED_BYTES = 4 << 20;

/**
 * Loads the staged files; resolves when the new state is durable in the engine. Files that do not match their manifest
 * throw CORRUPTION before any of this region's rows change.
 */
export async function loadSnapshot(region: Region, files: SnapshotFiles, saved: SavedSnapshot): Promise<void> {
  const { context, regionId } = region;
  const { disk } = context.env;
  // The leader counts this peer as caught up from now on. It must be neither promoted nor handed the leadership before
  // it can apply, because each attempt would pause the region's writes.
  region.node?.setLoading(true);
  const manifest = decodeManifest(await readWholeFile(disk, `${files.directory}/${SNAPSHOT_FILES.manifest}`));
  if (manifest.descriptor.regionId !== regionId || manifest.applied.index !== saved.index) {
    throw snapshotDamaged(
      regionId,
      SNAPSHOT_FILES.manifest,
      `it is of region ${manifest.descriptor.regionId} at ${manifest.applied.index}, expected ${regionId} at ${saved.index}`,
    );
  }
  if (region.state === "live") checkNotOlder(region, manifest);
  await context.merges.freeRange(region, manifest.descriptor);
  refuseOverlap(region, manifest.descriptor);
  const splitOff = region.state === "live" ? subtractRanges(region.descriptor, [manifest.descriptor]) : [];
  const file = await disk.open(`${files.directory}/${SNAPSHOT_FILES.data}`, { create: false });
  try {
    await checkData(region, manifest, file);
    if (region.state === "destroyed") {
      throw new RheaError("REGION_NOT_FOUND", `region ${regionId} left store ${context.storeId} before its snapshot`);
    }
    refuseOverlap(region, manifest.descriptor); // another region may have come while the files were read
    if (region.state === "awaiting") {
      // Register the range first. After a crash it may be unknown, and no other peer may take it during the install.
      region.overrideDescriptor(manifest.descriptor);
      context.ranges.add(region);
    }
    // From here on, destroying the region waits for the install and then clears the installed rows.
    await region.runExclusive(() => install(region, manifest, files, file));
  } finally {
    await file.close();
  }
  // Most snapshots have no index, and one that cannot be read costs only a scan.
  const index = await readWholeFile(disk, `${files.directory}/${SNAPSHOT_FILES.index}`).catch(() => undefined);
  context.keyspaces.reconcile(region, index);
  // An unfenced keyspace has yet to load its index, and clears the flag itself.
  if (region.isFenced || keyspaceAt(manifest.descriptor.start, manifest.descriptor.end) === undefined)
    region.node?.setLoading(false);
  for (const range of splitOff) context.onInvocationsMissed(range);
  context.onSnapshotApplied(manifest.descriptor);
  context.onChanged(region);
}

/** Revisions are not compared: a replica that has diverged may be ahead of its leader, and the snapshot repairs it. */
function checkNotOlder({ regionId, appliedIndex, descriptor }: Region, manifest: SnapshotManifest): void {
  const { index } = manifest.applied;
  if (index < appliedIndex)
    throw new InvariantError(`region ${regionId}: a snapshot at ${index} after applied ${appliedIndex}`);
  checkEpochRises(descriptor, manifest.descriptor);
}

async function install(
  region: Region,
  manifest: SnapshotManifest,
  files: SnapshotFiles,
  file: DiskFile,
): Promise<void> {
  const { context, regionId } = region;
  const { overlay } = context;
  const { applied } = manifest;
  const changes =
    manifest.changes && new ChangesInstaller(context.changeLogs, regionId, manifest.changes, applied.timestamp);
  try {
    const { sessions, intents, policies, indexer } = await context.diskReservations.use(
      files.directory,
      ENGINE_COPIES * manifest.bytes,
      () => ingest(region, manifest, file, changes),
    );
    const record: RegionRecord = {
      descriptor: manifest.descriptor,
      peerId: region.peerId,
      confState: manifest.confState,
      logStarted: true,
      awaitingSnapshot: false,
      halfDeletedAt: manifest.isHalfDeleted === true ? applied.index : undefined,
      recording: changes?.recording,
      mergeState: manifest.mergeState,
      fence: manifest.fence,
    };
    checkNoOverlap(context.ranges, manifest.descriptor, [region]);
    retainSplitOffRanges(region, manifest.descriptor);
    indexer.finish();
    overlay.put(regionKey(regionId), encodeRegionRecord(record));
    overlay.put(applyStateKey(regionId), encodeApplyState(applied));
    overlay.attributeTo(regionId);
    await overlay.flush();
    region.replaceState({ record, applied, sessions, intents, policies });
    context.ranges.add(region);
  } finally {
    changes?.release();
  }
}

/** A replica that missed a split still has the child's keys, possibly the last copy, so they are retained. */
function retainSplitOffRanges(region: Region, now: RegionDescriptor): void {
  if (region.revision === 0) return; // a new peer: what it claimed it never held
  const stored = region.stored();
  for (const { start, end } of subtractRanges(region.descriptor, [now])) {
    const record = { ...stored.record, descriptor: { ...region.descriptor, start, end } };
    region.context.retain({ ...stored, record }, "it split off while this replica lagged behind");
  }
}

/** A snapshot must not overlap another local region, which has to shrink or be destroyed first. */
function refuseOverlap(region: Region, descriptor: RegionDescriptor): void {
  const { ranges } = region.context;
  const present = ranges.overlapping(descriptor);
  // Ignore merge reservations made after this peer claimed its range: such a merge cannot commit without that range.
  const hasClaim = present.includes(region) && subtractRanges(descriptor, [region.descriptor]).length === 0;
  const holders = region.state === "awaiting" && !hasClaim ? ownersAndMergeTargets(ranges, descriptor) : present;
  const other = holders.find((holder) => holder !== region);
  if (other === undefined) return;
  throw new RheaError(
    "OPERATION_REFUSED",
    `region ${region.regionId}: its snapshot overlaps region ${other.regionId} on this store, which must be destroyed or split first`,
    { details: { regionId: region.regionId } },
  );
}

async function checkData(region: Region, manifest: SnapshotManifest, file: DiskFile): Promise<void> {
  let hash = 0;
  const size = await file.size();
  for (let at = 0; at < size;) {
    const chunk = await file.read(at, 1 << 20);
    hash = crc32(chunk, hash);
    at += chunk.length;
  }
  if (size !== manifest.bytes || hash !== manifest.hash) {
    throw snapshotDamaged(
      region.regionId,
      SNAPSHOT_FILES.data,
      `${size} bytes with hash ${hash}, expected ${manifest.bytes} with ${manifest.hash}`,
    );
  }
}

async function ingest(
  region: Region,
  manifest: SnapshotManifest,
  file: DiskFile,
  changes: ChangesInstaller | undefined,
): Promise<{ sessions: RegionSessions; intents: IntentIndex; policies: PolicyIndex; indexer: SnapshotIndexer }> {
  const { context, regionId } = region;
  const { overlay } = context;
  await context.evacuateRange(manifest.descriptor);
  refuseOverlap(region, manifest.descriptor);
  region.unfinished = "snapshot";
  context.keyspaces.forget(region);
  const indexer = new SnapshotIndexer(context.expiryIndexes, regionId, manifest.applied.earliestExpiry);
  region.node?.setLoading(true); // closing the keyspace may have cleared it
  for (const range of rowRanges(manifest.descriptor)) await overlay.clearRange(regionId, range);
  context.sample.clear(sampledRanges(manifest.descriptor));
  await overlay.clearRange(regionId, sessionRange(regionId));
  const sessions = new RegionSessions();
  const [intents, policies] = [new IntentIndex(), new PolicyIndex()];
  const maybeYield = createYielder(context.env.clock, context.env.scheduler);
  for await (const operations of readRows(manifest, file)) {
    for (const { key, value } of operations) {
      if (value === undefined) continue;
      if (key === CHANGES_KEY) {
        changes?.add(value);
      } else if (key.startsWith(SESSION_PREFIX)) {
        const clientId = key.slice(SESSION_PREFIX.length);
        sessions.load(clientId, decodeSession(value));
        overlay.put(sessionKey(regionId, clientId), value);
      } else {
        overlay.put(key, value);
        context.sample.update(key, value);
        intents.onWrite(key, value);
        policies.onWrite(key, value);
        indexer.add(key, value);
      }
    }
    overlay.attributeTo(regionId);
    overlay.scheduleFlush();
    if (overlay.bytes >= MAX_BUFFERED_BYTES || overlay.isBehind) await overlay.flush();
    await maybeYield();
  }
  await overlay.flush();
  return { sessions, intents, policies, indexer };
}

/**
 * The rows of a snapshot's data file, in key order, then sessions and changes. Throws CORRUPTION at a damaged frame.
 */
export async function* readRows(
  { descriptor, frames }: SnapshotManifest,
  file: DiskFile,
): AsyncGenerator<JournalOperation[]> {
  let at = 0;
  let header = await file.read(at, HEADER_BYTES);
  for (let n = 1; n <= frames; n++) {
    const length = frameLength(header) ?? 0;
    const withNextHeader = await file.read(at, length + HEADER_BYTES);
    const frame = decodeFrame(withNextHeader, 0);
    header = withNextHeader.subarray(length);
    if (frame?.sequence !== n)
      throw snapshotDamaged(descriptor.regionId, SNAPSHOT_FILES.data, `frame ${n} at byte ${at} is damaged`);
    yield frame.operations;
    at += frame.next;
  }
}
