/** `keyspace restore`: a snapshot file as the source of a new keyspace. */
import { closeSync, constants, fstatSync, openSync, readSync } from "node:fs";
import { resolve } from "node:path";
import { RheaError } from "@rhea/common";
import { readSnapshot } from "@rhea/etcd/files";
import { clockRevision, defaultMargins } from "@rhea/proto";
import type { CommandContext } from "../commands/context.js";
import { runLoad, type LoadOptions } from "./load.js";

interface RestoreOptions extends LoadOptions {
  readonly keepRevision?: boolean;
}

export async function restore(context: CommandContext, name: string, file: string, flags: RestoreOptions) {
  const refuse = (why: string) => new RheaError("INVALID_ARGUMENT", `${file}: ${why}`);
  const onDisk = <T>(call: () => T): T => {
    try {
      return call();
    } catch (thrown) {
      throw refuse(RheaError.from(thrown).message);
    }
  };
  // Opening a pipe would wait for its writer.
  const fd = onDisk(() => openSync(resolve(context.cli.cwd, file), constants.O_RDONLY | constants.O_NONBLOCK));
  // The snapshot is read on demand, so the file must stay open until the load ends.
  const read = (position: number, length: number): Buffer => {
    const bytes = Buffer.allocUnsafe(length);
    const count = onDisk(() => readSync(fd, bytes, 0, length, position));
    return bytes.subarray(0, count);
  };
  try {
    const before = fstatSync(fd);
    if (!before.isFile()) throw refuse("it is no plain file: give a snapshot, or a stopped member's member/snap/db");
    const nowMs = Date.now();
    // A copy of the file may be much younger than its data, so the clock gives a lower bound too.
    const margin = {
      bumpRevision: String(defaultMargins(nowMs - before.mtimeMs).revision),
      minRevision: clockRevision(nowMs),
    };
    const options = flags.keepRevision === true || flags.bumpRevision !== undefined ? flags : { ...flags, ...margin };
    await runLoad(context, name, options, async (progress) => {
      progress.show(`checking ${file}`);
      const snapshot = readSnapshot({ name: file, size: before.size, read });
      if (!snapshot.hasHash)
        progress.warn(`${file} has no hash: damaged values go unnoticed, and a member's file may lack its last writes`);
      return {
        ...snapshot,
        async finish() {
          if (fstatSync(fd).mtimeMs === before.mtimeMs) return snapshot.revision;
          throw refuse("it has changed while it was read: stop etcd, or use etcdctl snapshot save");
        },
      };
    });
  } finally {
    closeSync(fd);
  }
}
