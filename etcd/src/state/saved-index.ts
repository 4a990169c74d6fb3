/**
 * The key index as of one revision, encoded for a local file. Versions are immutable, so the present index is that of
 * the file, less what sweeps have deleted, plus the rows of later revisions.
 */
import { asBuffer, crc32, firstWhere, fromLatin1, toLatin1 } from "@rhea/common";
import { KeyspaceState as Phase, SavedIndex, SavedIndexBlock, toBytes } from "@rhea/proto";
import type { Rows } from "../host.js";
import type { Work } from "../work.js";
import type { History, Version } from "./key-index.js";
import type { KeyspaceState } from "./keyspace-state.js";
import { versionKey } from "./rows.js";
import { NO_END } from "./span.js";

const BLOCK_VERSIONS = 1_024;
const CRC_BYTES = 4;
const LEASE_BYTES = 8;

/**
 * The index may change meanwhile: later versions are left out, and sweeps are repeated at the load. Undefined if the
 * keyspace had no key at that revision, or has been compacted beyond it.
 */
export function* encodeIndex(state: KeyspaceState, keyspaceId: number, revision: number): Work<Buffer | undefined> {
  const blocks: Uint8Array[] = [];
  let [histories, versionCount]: [History[], number] = [[], 0];
  let anchor: Version | undefined;
  for (const slice of state.index.slices("", NO_END)) {
    for (const { key, versions: all } of slice) {
      const versions = all.slice(
        0,
        firstWhere(all, (one) => one.revision > revision),
      );
      const last = versions.at(-1);
      if (last === undefined) continue;
      if (last.count > 0 && last.revision > (anchor?.revision ?? 0)) anchor = last;
      histories.push({ key, versions });
      versionCount += versions.length;
    }
    if (versionCount >= BLOCK_VERSIONS) {
      blocks.push(encodeBlock(histories));
      [histories, versionCount] = [[], 0];
    }
    yield;
  }
  if (anchor === undefined || anchor.isSwept) return undefined;
  blocks.push(encodeBlock(histories));
  const [anchorKey, anchorCrc] = [fromLatin1(versionKey(anchor)), crc32(state.read(anchor))];
  const body = toBytes(SavedIndex, { keyspaceId, revision, anchorKey, anchorCrc, blocks });
  const file = Buffer.concat([body], body.length + CRC_BYTES);
  file.writeUInt32LE(crc32(body), body.length);
  return file;
}

function encodeBlock(histories: readonly History[]): Uint8Array {
  const versions = histories.flatMap((history) => history.versions);
  const leases = Buffer.alloc(versions.length * LEASE_BYTES);
  for (const [at, { lease }] of versions.entries()) if (lease !== 0n) leases.writeBigInt64LE(lease, at * LEASE_BYTES);
  return toBytes(SavedIndexBlock, {
    keys: fromLatin1(histories.map(({ key }) => key).join("")),
    keyLengths: histories.map(({ key }) => key.length),
    historyLengths: histories.map((history) => history.versions.length),
    revisions: versions.map(({ revision }) => revision),
    subs: versions.map(({ sub }) => sub),
    sizes: versions.map(({ size }) => size),
    createRevisions: versions.map(({ createRevision }) => createRevision),
    counts: versions.map(({ count }) => count),
    leases,
  });
}

/** The file's content if it applies to these rows, and otherwise why not. `state` must have its record. */
export function openIndex(file: Buffer, { record }: KeyspaceState, rows: Rows): SavedIndex | string {
  const body = file.subarray(0, -CRC_BYTES);
  if (body.length === 0 || crc32(body) !== file.readUInt32LE(body.length)) return "it is damaged";
  const saved = SavedIndex.decode(body);
  if (saved.keyspaceId !== record.id || record.state !== Phase.KEYSPACE_SERVING) return "the keyspace was replaced";
  // A later deletion may have been swept together with its tombstone, and the key would return.
  if (saved.revision < record.compactedRevision) return "it is older than the last compaction";
  const anchor = rows.get(toLatin1(saved.anchorKey));
  return anchor !== undefined && crc32(anchor) === saved.anchorCrc ? saved : "its newest row is missing or differs";
}

/** In key order. */
export function historiesIn(bytes: Uint8Array): History[] {
  const block = SavedIndexBlock.decode(bytes);
  const [keys, leases] = [asBuffer(block.keys), asBuffer(block.leases)];
  let [keyAt, at] = [0, 0];
  return block.keyLengths.map((keyLength, position) => {
    const versions: Version[] = [];
    for (const end = at + (block.historyLengths[position] ?? 0); at < end; at++)
      versions.push({
        revision: block.revisions[at] ?? 0,
        sub: block.subs[at] ?? 0,
        size: block.sizes[at] ?? 0,
        createRevision: block.createRevisions[at] ?? 0,
        count: block.counts[at] ?? 0,
        // Each BigInt that is read is a new object, and most keys have no lease.
        lease: leases.readBigInt64LE(at * LEASE_BYTES) || 0n,
        isSwept: false,
      });
    // Unlike a slice of one string, this does not keep the other keys in memory.
    return { key: keys.toString("latin1", keyAt, (keyAt += keyLength)), versions };
  });
}
