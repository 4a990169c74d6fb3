/** A keyspace as the file that `etcdctl snapshot save` stores and `etcdutl snapshot restore` reads. */
import { createHash } from "node:crypto";
import { EMPTY_BYTES, firstWhere, invariant } from "@rhea/common";
import { StoredLease } from "@rhea/proto/etcd";
import type { Image } from "../image.js";
import { writeAuth } from "./auth-buckets.js";
import { BoltWriter, PAGE_BYTES, firstPages } from "./bolt-writer.js";
import { revisionKey } from "./revision-key.js";

const PIECE_BYTES = 64 << 10;
const LEASES_PER_STEP = 256;

/**
 * The bytes of `Maintenance.Snapshot`: a bbolt file in pieces, then its SHA-256 as a piece of its own. As in etcd,
 * `remainingBytes` leaves the hash out.
 *
 * The file begins with its length, so all versions are gone through before the first piece comes.
 *
 * @param pause is awaited after each batch of that first pass, which yields no chunks by which the caller could
 *   throttle it.
 */
export async function* snapshotFile(
  image: Image,
  pause?: () => Promise<void>,
): AsyncGenerator<{ blob: Uint8Array; remainingBytes: number }> {
  const leases = await inKeyOrder(image, pause);
  const counter = new BoltWriter();
  for await (const _ of build(counter, image, leases)) await pause?.();

  const nodes = firstPages(counter.pages);
  const writer = new BoltWriter((node) => nodes.push(node));
  const hash = createHash("sha256");
  let remainingBytes = counter.pages * PAGE_BYTES;
  let piece = Buffer.allocUnsafe(PIECE_BYTES);
  let filled = 0;
  for await (const _ of build(writer, image, leases)) {
    invariant(writer.pages <= counter.pages, "an image has grown between two passes");
    for (const node of nodes.splice(0)) {
      for (let at = 0; at < node.length; at += PAGE_BYTES) {
        filled += node.copy(piece, filled, at, at + PAGE_BYTES);
        if (filled < Math.min(PIECE_BYTES, remainingBytes)) continue;
        const blob = piece.subarray(0, filled);
        hash.update(blob);
        remainingBytes -= filled;
        [piece, filled] = [Buffer.allocUnsafe(PIECE_BYTES), 0];
        yield { blob, remainingBytes };
      }
    }
  }
  invariant(remainingBytes === 0, "an image has shrunk between two passes");
  yield { blob: hash.digest(), remainingBytes };
}

/** Typed arrays, to save memory: a slow reader retains them long after the leases have ended. */
interface SortedLeases {
  /** Unsigned, as their keys compare. */
  readonly ids: BigUint64Array;
  readonly ttls: Float64Array;
}

async function inKeyOrder(image: Image, pause?: () => Promise<void>): Promise<SortedLeases> {
  const leases = [...image.leases];
  const [ids, ttls] = [new BigUint64Array(leases.length), new Float64Array(leases.length)];
  for (const [index, { id }] of leases.entries()) {
    ids[index] = id;
    if ((index + 1) % LEASES_PER_STEP === 0) await pause?.();
  }
  ids.sort();
  for (const [index, { id, ttlSeconds }] of leases.entries()) {
    const unsigned = BigInt.asUintN(64, id);
    ttls[firstWhere(ids, (other) => other >= unsigned)] = ttlSeconds;
    if ((index + 1) % LEASES_PER_STEP === 0) await pause?.();
  }
  return { ids, ttls };
}

/**
 * Writes etcd's buckets, yielding after each slice and at the end. The file names no storage version, so every etcd
 * from 3.4 on accepts it.
 */
async function* build(writer: BoltWriter, image: Image, { ids, ttls }: SortedLeases): AsyncGenerator<void> {
  writer.endBucket("alarm");
  yield* writeAuth(writer, image.auth);
  writer.endBucket("cluster");

  let newest = 1;
  for await (const slice of image.versions()) {
    for (const version of slice) writer.add({ key: revisionKey(version), value: version.keyValue });
    newest = slice.at(-1)?.revision ?? newest;
    yield;
  }
  // etcdutl reads the revision from the last row, also when it bumps it. So add a tombstone at that revision for the
  // empty key, which no client can see.
  if (newest < image.revision)
    writer.add({ key: revisionKey({ revision: image.revision, sub: 0, isDeletion: true }), value: EMPTY_BYTES });
  writer.endBucket("key");

  for (const [index, unsigned] of ids.entries()) {
    const id = BigInt.asIntN(64, unsigned);
    const key = Buffer.allocUnsafe(8);
    key.writeBigInt64BE(id);
    writer.add({ key, value: StoredLease.encode({ id, ttl: ttls[index] }).finish() });
    if ((index + 1) % LEASES_PER_STEP === 0) yield;
  }
  for (const name of ["lease", "members", "members_removed"]) writer.endBucket(name);

  if (image.compactedRevision > 0) {
    const value = revisionKey({ revision: image.compactedRevision, sub: 0, isDeletion: false });
    for (const key of ["finishedCompactRev", "scheduledCompactRev"]) writer.add({ key: Buffer.from(key), value });
  }
  writer.endBucket("meta");
  writer.end();
  yield;
}
