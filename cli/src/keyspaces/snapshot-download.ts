/** A snapshot of a running etcd. Unlike ranges, it has history and password hashes, and no compaction can end it. */
import { randomUUID } from "node:crypto";
import { closeSync, openSync, readSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RheaError, bytesText } from "@rhea/common";
import { readSnapshot, type Snapshot } from "@rhea/etcd/files";
import { Empty, SnapshotResponse } from "@rhea/proto/etcd";
import type { CommandContext } from "../commands/context.js";
import { progressBar, type Progress } from "../diagnostics.js";
import type { EtcdClient } from "./etcd-client.js";
import { currentHeader } from "./etcd-reads.js";

function onDisk<T>(call: () => T): T {
  try {
    return call();
  } catch (cause) {
    const what = `etcd's snapshot cannot be kept in ${tmpdir()} (${RheaError.from(cause).message})`;
    throw new RheaError("OPERATION_REFUSED", `${what}: set TMPDIR to a folder with enough space`, { cause });
  }
}

/** The file holds secrets, so it is unlinked while still empty: not even a killed process leaves it behind. */
export class SnapshotDownload {
  readonly #context: CommandContext;
  readonly #etcd: EtcdClient;
  #fd: number | undefined;

  constructor(context: CommandContext, etcd: EtcdClient) {
    this.#context = context;
    this.#etcd = etcd;
  }

  /** Call it once. The snapshot has every write acknowledged so far, and can be read until `close`. */
  async read(progress: Progress, signal?: AbortSignal): Promise<Snapshot> {
    const path = join(tmpdir(), `rhea-import-${randomUUID()}`);
    const fd = (this.#fd = onDisk(() => openSync(path, "wx+", 0o600)));
    onDisk(() => unlinkSync(path));
    // A member serves a snapshot from its own state. This linearizable read makes it catch up first.
    await currentHeader(this.#etcd);
    const update = progressBar(this.#context, progress, "reading a snapshot", bytesText);
    const pieces = this.#etcd.stream("Maintenance/Snapshot", Empty.encode({}), SnapshotResponse, signal);
    let size = 0;
    for await (const { blob, remainingBytes } of pieces) {
      onDisk(() => writeFileSync(fd, blob));
      size += blob.length;
      update(size, size + remainingBytes);
    }
    const read = (position: number, length: number): Buffer => {
      const bytes = Buffer.allocUnsafe(length);
      const count = onDisk(() => readSync(fd, bytes, 0, length, position));
      return bytes.subarray(0, count);
    };
    return readSnapshot({ name: "etcd's snapshot", size, read });
  }

  close(): void {
    if (this.#fd !== undefined) closeSync(this.#fd);
    this.#fd = undefined;
  }
}
