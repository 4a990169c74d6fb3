/** etcd's buckets `auth`, `authRoles` and `authUsers`. */
import { toLatin1 } from "@rhea/common";
import { toBytes } from "@rhea/proto";
import { StoredRole, StoredUser, type MessageCodec } from "@rhea/proto/etcd";
import type { ImageAuth } from "../image.js";
import { damaged, decodeRow, type BoltReader, type FileBytes } from "./bolt-reader.js";
import type { BoltWriter } from "./bolt-writer.js";

const ROWS_PER_STEP = 256;

/**
 * Writes the three buckets, and yields between slices of the work. bbolt needs buckets and keys in byte order, so call
 * it after the bucket `alarm` has ended and before `cluster` begins.
 */
export function* writeAuth(writer: BoltWriter, auth: ImageAuth | undefined): Generator<void> {
  if (auth !== undefined) {
    const revision = Buffer.alloc(8);
    revision.writeBigUInt64BE(BigInt(auth.revision));
    writer.add({ key: Buffer.from("authEnabled"), value: Buffer.of(Number(auth.isEnabled)) });
    writer.add({ key: Buffer.from("authRevision"), value: revision });
  }
  writer.endBucket("auth");
  yield* writeByName(writer, auth?.roles ?? [], (role) => toBytes(StoredRole, role));
  writer.endBucket("authRoles");
  yield* writeByName(writer, auth?.users ?? [], (user) => toBytes(StoredUser, user));
  writer.endBucket("authUsers");
}

function* writeByName<T extends { name: string }>(
  writer: BoltWriter,
  items: readonly T[],
  encode: (item: T) => Uint8Array,
): Generator<void> {
  const rows = items.map((item) => ({ key: Buffer.from(item.name), item })).sort((a, b) => a.key.compare(b.key));
  for (const [index, { key, item }] of rows.entries()) {
    writer.add({ key, value: encode(item) });
    if ((index + 1) % ROWS_PER_STEP === 0) yield;
  }
}

/** Undefined if the buckets are empty, as in snapshots of early releases. Throws CORRUPTION. */
export function readAuth(file: FileBytes, bolt: BoltReader): ImageAuth | undefined {
  const readByName = <T extends { name: string }>(bucket: string, codec: Pick<MessageCodec<T, never>, "decode">): T[] =>
    Array.from(bolt.bucket(bucket) ?? [], ({ key, value }) => {
      const item = decodeRow(file, codec, Buffer.from(value), `a row of ${bucket}`);
      if (key.equals(Buffer.from(item.name))) return item;
      throw damaged(file, `a name in ${bucket} is not UTF-8, or differs from its key`);
    });
  const [users, roles] = [readByName("authUsers", StoredUser), readByName("authRoles", StoredRole)];
  const settings = new Map(Array.from(bolt.bucket("auth") ?? [], ({ key, value }) => [toLatin1(key), value] as const));
  if (settings.size + users.length + roles.length === 0) return undefined;
  const enabled = settings.get("authEnabled") ?? Buffer.of(0);
  const revision = settings.get("authRevision") ?? Buffer.alloc(8);
  if (enabled.length !== 1 || enabled.readUInt8() > 1) throw damaged(file, "its authEnabled is neither on nor off");
  if (revision.length !== 8 || revision.readBigUInt64BE() > Number.MAX_SAFE_INTEGER)
    throw damaged(file, "its authRevision is no revision");
  return { isEnabled: enabled[0] === 1, revision: Number(revision.readBigUInt64BE()), users, roles };
}
