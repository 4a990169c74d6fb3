/** The keys, history, leases, users and roles of a snapshot file, or of a member's database, of etcd 3.4 or later. */
import { createHash } from "node:crypto";
import { RheaError, toLatin1 } from "@rhea/common";
import { KeyValue, StoredLease } from "@rhea/proto/etcd";
import type { ImageAuth, ImageLease } from "../image.js";
import { readAuth } from "./auth-buckets.js";
import { BoltReader, damaged, decodeRow, type FileBytes } from "./bolt-reader.js";
import { LiveRows } from "./live-rows.js";
import type { History } from "./replayer.js";
import { parseRevisionKey } from "./revision-key.js";

export interface Snapshot {
  readonly revision: number;
  /**
   * Whether the file ends with a hash, which has then been verified. Without a hash, a damaged value goes unnoticed.
   */
  readonly hasHash: boolean;
  readonly isAuthEnabled: boolean;
  /** Undefined: the file does not say whether its source had auth on. */
  readonly auth: ImageAuth | undefined;
  /** Each lease has its full granted TTL, not its remaining time. */
  readonly leases: readonly ImageLease[];
  readonly keyCount: number;
  /** Reads the file again. The newest version of each key that is not deleted, in the order of their revisions. */
  keys(): Iterable<KeyValue>;
  readonly history: History;
}

const HASH_BYTES = 32;
const SECTOR_BYTES = 512;
const READ_BYTES = 1 << 20;
/** Maximum number of keys, and of leases. Each takes up to 100 bytes of memory. */
const MAX_ROWS = 10_000_000;

/**
 * Checks all of the file that is needed. Throws INVALID_ARGUMENT for another kind of file or too many keys, and
 * CORRUPTION for a damaged one.
 */
export function readSnapshot(file: FileBytes): Snapshot {
  const bolt = new BoltReader(file);
  const hasHash = checkHash(file);
  const compactedRevision = readCompactedRevision(file, bolt);
  let revision = Math.max(1, compactedRevision);
  const live = new LiveRows();
  for (const row of versionRows(file, bolt)) {
    const version = parseVersion(file, row);
    revision = Math.max(revision, version.revision);
    const { key } = version.keyValue;
    // A row with the empty key only holds a revision.
    live.add(key, version.isDeletion || key.length === 0);
    checkCount(file, live.keyCount, "keys");
  }
  const present = live.finish();
  const auth = readAuth(file, bolt);
  return {
    revision,
    hasHash,
    isAuthEnabled: auth?.isEnabled === true,
    auth,
    leases: readLeases(file, bolt),
    keyCount: present.length,
    history: {
      revision,
      compactedRevision,
      versionCount: live.rowCount,
      *versions() {
        for (const row of versionRows(file, bolt)) {
          const { revision: modRevision, keyValue } = parseVersion(file, row);
          // etcd stores a deletion without its revision.
          if (keyValue.key.length > 0) yield { ...keyValue, modRevision };
        }
      },
    },
    *keys() {
      let [index, found] = [0, 0];
      for (const row of versionRows(file, bolt)) {
        if (index++ !== present[found]) continue;
        found++;
        yield parseVersion(file, row).keyValue;
      }
      if (index !== live.rowCount) throw damaged(file, "it has changed while it was read");
    },
  };
}

function checkHash(file: FileBytes): boolean {
  const extra = file.size % SECTOR_BYTES;
  if (extra === 0) return false;
  if (extra !== HASH_BYTES) throw damaged(file, `its ${file.size} bytes end neither with a page nor with a hash`);
  const end = file.size - HASH_BYTES;
  const hash = createHash("sha256");
  for (let at = 0; at < end; at += READ_BYTES) hash.update(file.read(at, Math.min(READ_BYTES, end - at)));
  if (!hash.digest().equals(file.read(end, HASH_BYTES))) throw damaged(file, "its SHA-256 is not the one at its end");
  return true;
}

/**
 * The compacted revision, or 0. It can exceed every stored revision, because compaction may have removed the
 * newest versions.
 */
function readCompactedRevision(file: FileBytes, bolt: BoltReader): number {
  let revision = 0;
  for (const { key, value } of bolt.bucket("meta") ?? []) {
    if (!["finishedCompactRev", "scheduledCompactRev"].includes(toLatin1(key))) continue;
    const position = parseRevisionKey(value);
    if (position === undefined) throw damaged(file, `its ${toLatin1(key)} is no revision`);
    revision = Math.max(revision, position.revision);
  }
  return revision;
}

function versionRows(file: FileBytes, bolt: BoltReader) {
  const rows = bolt.bucket("key");
  if (rows !== undefined) return rows;
  throw new RheaError("INVALID_ARGUMENT", `${file.name} is a bbolt file, but not etcd's: it has no bucket "key"`);
}

function parseVersion(file: FileBytes, row: { readonly key: Buffer; readonly value: Buffer }) {
  const position = parseRevisionKey(row.key);
  if (position === undefined) throw damaged(file, `0x${row.key.toString("hex", 0, 32)} is no revision below 2^53`);
  const { revision, isDeletion } = position;
  const keyValue = decodeRow(file, KeyValue, row.value, "a key");
  const { key, createRevision, modRevision, version } = keyValue;
  const isValid = modRevision === revision && createRevision >= 1 && createRevision <= revision && version >= 1;
  if (!isValid && !isDeletion && row.value.length > 0)
    throw damaged(file, `a key of revision ${revision} has revisions or a version that cannot be`);
  if (key.length === 0 && row.value.length > 0) throw damaged(file, `revision ${revision} has no key`);
  return { revision, isDeletion, keyValue };
}

function readLeases(file: FileBytes, bolt: BoltReader): ImageLease[] {
  const leases: ImageLease[] = [];
  for (const { key, value } of bolt.bucket("lease") ?? []) {
    const { id, ttl } = decodeRow(file, StoredLease, value, "a lease");
    if (key.length !== 8 || key.readBigInt64BE() !== id || id === 0n)
      throw damaged(file, `lease ${id.toString(16)} stands under another id`);
    checkCount(file, leases.push({ id, ttlSeconds: Math.max(1, ttl) }), "leases");
  }
  return leases;
}

function checkCount(file: FileBytes, count: number, what: string): void {
  if (count <= MAX_ROWS) return;
  throw new RheaError("INVALID_ARGUMENT", `${file.name} has over ${MAX_ROWS} ${what}: too many for one keyspace`);
}
