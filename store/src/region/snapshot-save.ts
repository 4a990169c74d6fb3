/** Writes a region's state as a snapshot: all of it read from one engine snapshot, without the overlay. */
import { RheaError, crc32, type Disk, type DiskFile } from "@rhea/common";
import type { SavedSnapshot } from "@rhea/raft";
import { changesToSend } from "../changelog/snapshot-changes.js";
import type { StoreEnvironment } from "../base/api.js";
import { minFreeBytes } from "../base/disk-space.js";
import { createYielder } from "../base/time-slices.js";
import { raftPeersOf } from "../format/descriptor.js";
import { clientIdOfKey } from "../format/keys.js";
import type { KvEntry, KvSnapshot } from "../kv/engine.js";
import { encodeFrame } from "../kv/journal.js";
import { pinState, slicesOf, type StoredState } from "./pinned-state.js";
import type { Region } from "./region.js";
import {
  CHANGES_KEY,
  SESSION_PREFIX,
  SNAPSHOT_FILES,
  encodeManifest,
  type SnapshotManifest,
} from "./snapshot-format.js";

/** Bytes of a frame. */
const FRAME_BYTES = 512 << 10;

/** Saves what is applied at the call into `directory`. It is not synced, because a restart discards it. */
export async function saveSnapshot(region: Region, directory: string): Promise<SavedSnapshot> {
  const { context, regionId } = region;
  // Before the rows are pinned, so that it is not ahead of them.
  const index = await context.keyspaces.savedIndexOf(region);
  let work = region.exclusive;
  do {
    await work;
    await context.overlay.flush();
    // Exclusive work, such as a range deletion, may have begun meanwhile, and its partial state must not be saved.
    work = region.exclusive;
  } while (work !== undefined);
  // A partly executed range deletion may be sent. The next entry completes it, and committing that entry may need the
  // receiver.
  const { unfinished } = region;
  if (region.state !== "live" || unfinished === "snapshot") {
    throw new RheaError("REGION_NOT_FOUND", `region ${regionId} has no state to send`);
  }
  const state = { ...(await pinState(region)), isHalfDeleted: unfinished === "deletion" };
  const { descriptor, confState, applied, snapshot } = state;
  try {
    const spend = context.diskReservations.watch(directory, minFreeBytes(context.limits.reserveBytes));
    await writeSnapshot(context.env, snapshot, state, directory, { spend, sync: false });
    if (index !== undefined) {
      await spend(index.length);
      await writeFile(context.env.disk, `${directory}/${SNAPSHOT_FILES.index}`, false, (file) =>
        file.write(0, [index]),
      );
    }
    return {
      index: applied.index,
      term: applied.term,
      confState,
      peers: raftPeersOf(descriptor),
      names: [SNAPSHOT_FILES.manifest, SNAPSHOT_FILES.data, ...(index === undefined ? [] : [SNAPSHOT_FILES.index])],
    };
  } finally {
    await snapshot.close();
  }
}

/**
 * Writes the files of a region's state into `directory`, which is there; with `sync`, durable when resolved. Yields for
 * the event loop. `spend` is called before this many bytes more are written, and may reject.
 */
export async function writeSnapshot(
  env: StoreEnvironment,
  snapshot: KvSnapshot,
  state: StoredState & Pick<SnapshotManifest, "isHalfDeleted">,
  directory: string,
  { spend, sync }: { readonly spend: (bytes: number) => Promise<void>; readonly sync: boolean },
): Promise<void> {
  const { disk } = env;
  const { descriptor, confState, applied, isHalfDeleted } = state;
  const changes = changesToSend(snapshot, descriptor, state.recording);
  const data = await writeFile(disk, `${directory}/${SNAPSHOT_FILES.data}`, sync, (file) =>
    writeRows(env, rowsOf(snapshot, state, changes?.rows), file, spend),
  );
  const manifest = {
    descriptor,
    confState,
    applied,
    isHalfDeleted,
    mergeState: state.mergeState,
    fence: state.fence,
    changes: changes?.sent,
    ...data,
  };
  await writeFile(disk, `${directory}/${SNAPSHOT_FILES.manifest}`, sync, (file) =>
    file.write(0, [encodeManifest(manifest)]),
  );
  if (sync) await disk.syncDir(directory);
}

async function writeFile<T>(
  disk: Disk,
  path: string,
  sync: boolean,
  write: (file: DiskFile) => Promise<T>,
): Promise<T> {
  await disk.remove(path);
  const file = await disk.open(path, { create: true, exclusive: true });
  try {
    const result = await write(file);
    if (sync) await file.datasync();
    return result;
  } finally {
    await file.close();
  }
}

async function* rowsOf(
  snapshot: KvSnapshot,
  state: StoredState,
  chunks: AsyncIterable<Buffer> | undefined,
): AsyncGenerator<readonly KvEntry[]> {
  for await (const { section, rows } of slicesOf(snapshot, state))
    yield section === "sessions"
      ? rows.map(({ key, value }) => ({ key: SESSION_PREFIX + clientIdOfKey(key), value }))
      : rows;
  if (chunks !== undefined) for await (const value of chunks) yield [{ key: CHANGES_KEY, value }];
}

async function writeRows(
  { clock, scheduler }: StoreEnvironment,
  slices: AsyncIterable<readonly KvEntry[]>,
  file: DiskFile,
  spend: (bytes: number) => Promise<void>,
): Promise<{ frames: number; bytes: number; hash: number }> {
  const maybeYield = createYielder(clock, scheduler);
  const written = { frames: 0, bytes: 0, hash: 0 };
  let rows: KvEntry[] = [];
  let rowBytes = 0;
  const writeFrame = async (): Promise<void> => {
    if (rows.length === 0) return;
    const frame = encodeFrame(++written.frames, rows);
    await spend(frame.length);
    await file.write(written.bytes, [frame]);
    written.bytes += frame.length;
    written.hash = crc32(frame, written.hash);
    rows = [];
    rowBytes = 0;
  };
  for await (const slice of slices) {
    for (const row of slice) {
      rows.push(row);
      rowBytes += row.key.length + row.value.length;
      if (rowBytes >= FRAME_BYTES) await writeFrame();
    }
    await maybeYield();
  }
  await writeFrame();
  return written;
}
