/** Writes an incoming snapshot's chunks to a staging directory, and verifies the checksum of the whole. */
import { crc32, RheaError, type DiskFile } from "@rhea/common";
import type { SnapshotChunk } from "@rhea/proto";
import type { SavedSnapshot } from "../api.js";
import type { InstalledSnapshot } from "../apply.js";
import type { SnapshotStaging } from "./snapshot-staging.js";

/**
 * The bytes between two syncs. A single sync of gigabytes would look like a stall to the sender, and delay the raft
 * log's syncs.
 */
const SYNC_BYTES = 32 * 1024 * 1024;

interface ReceivedFile {
  readonly file: DiskFile;
  /** Bytes of the files before it. */
  readonly start: number;
  readonly size: number;
}

/** One snapshot being written. Its calls must not overlap. */
export class ChunkWriter {
  readonly #staging: SnapshotStaging;
  readonly #saved: SavedSnapshot;
  readonly #sizes: readonly number[];
  readonly #files: ReceivedFile[] = [];
  #crc = 0;
  #name = "";
  #writtenBytes = 0;
  #syncedBytes = 0;

  constructor(staging: SnapshotStaging, saved: SavedSnapshot, sizes: readonly number[]) {
    this.#staging = staging;
    this.#saved = saved;
    this.#sizes = sizes;
  }

  get totalBytes(): number {
    return this.#sizes.reduce((sum, size) => sum + size, 0);
  }

  /** Over all files, in their order and without a gap. */
  get writtenBytes(): number {
    return this.#writtenBytes;
  }

  async open(): Promise<void> {
    const staging = this.#staging;
    this.#name = await staging.receive(this.totalBytes);
    let start = 0;
    for (const [i, name] of this.#saved.names.entries()) {
      const file = await staging.disk.open(`${staging.filesOf(this.#name)}/${name}`, { create: true, exclusive: true });
      const size = this.#sizes[i] ?? 0;
      this.#files.push({ file, start, size });
      start += size;
    }
  }

  /** Writes what is new of a chunk: after a broken connection some bytes may come twice. */
  async write({ fileIndex, offset, data }: SnapshotChunk): Promise<void> {
    const target = this.#files[fileIndex];
    const where = `file ${fileIndex}, offset ${offset}`;
    if (target === undefined || target.start + offset > this.#writtenBytes || offset + data.length > target.size) {
      const what = `${data.length} bytes for ${where}, after ${this.#writtenBytes} of ${this.totalBytes} bytes`;
      throw new RheaError("INVALID_ARGUMENT", `a chunk of a snapshot is out of order: ${what}`);
    }
    const known = this.#writtenBytes - target.start - offset;
    if (known >= data.length) return;
    const fresh = data.subarray(known);
    this.#crc = crc32(fresh, this.#crc);
    await target.file.write(offset + known, [fresh]);
    this.#writtenBytes += fresh.length;
    if (this.#writtenBytes - this.#syncedBytes < SYNC_BYTES) return;
    await target.file.datasync();
    this.#syncedBytes = this.#writtenBytes;
  }

  /** Checks that everything came and makes it durable. */
  async seal({ totalCrc }: SnapshotChunk): Promise<InstalledSnapshot> {
    if (this.#writtenBytes !== this.totalBytes || this.#crc !== totalCrc) {
      throw new RheaError("CORRUPTION", `a snapshot of ${this.#writtenBytes} bytes is incomplete or damaged`);
    }
    for (const { file } of this.#files) {
      await file.datasync();
      await file.close();
    }
    return this.#staging.seal(this.#name, this.#saved);
  }

  async discard(): Promise<void> {
    for (const { file } of this.#files) await file.close();
    if (this.#name !== "") await this.#staging.remove(this.#name);
  }
}
