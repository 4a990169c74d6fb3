/** The keys of a keyspace's stored rows (docs/internals/formats.md), and what a row counts against the quota. */
import { asBuffer, fromLatin1, toLatin1 } from "@rhea/common";
import { KeyValue } from "@rhea/proto/etcd";
import type { Row } from "../host.js";
import type { ImageVersion } from "../image.js";

/** The first byte of a row's key. A scan reaches leases before the versions attached to them. */
export const ROW = { formerRevision: "f", lease: "l", record: "m", role: "r", user: "u", version: "v" } as const;

/**
 * A row's overhead in bytes, mostly memory. Apply checks the quota with it, so all replicas must have the same value.
 */
export const ROW_OVERHEAD = 200;

const TWO_32 = 2 ** 32;

/**
 * `ROW.version` (118), the revision in 8 bytes, and the sub-revision in 4. Both are big-endian, so that rows sort by
 * revision.
 */
export function versionKey({ revision, sub }: { readonly revision: number; readonly sub: number }): string {
  const high = Math.floor(revision / TWO_32);
  // prettier-ignore
  return String.fromCharCode(
    118,
    high >>> 24, (high >>> 16) & 255, (high >>> 8) & 255, high & 255,
    revision >>> 24, (revision >>> 16) & 255, (revision >>> 8) & 255, revision & 255,
    sub >>> 24, (sub >>> 16) & 255, (sub >>> 8) & 255, sub & 255,
  );
}

export function subOfKey(key: string): number {
  return fromLatin1(key).readUInt32BE(9);
}

export function versionOfRow({ key, value }: Row): ImageVersion {
  const { modRevision, version } = KeyValue.decode(value);
  return { revision: modRevision, sub: subOfKey(key), isDeletion: version === 0, keyValue: value };
}

export function leaseKey(id: bigint): string {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64BE(id);
  return ROW.lease + toLatin1(bytes);
}

export const leaseOfKey = (key: string): bigint => fromLatin1(key).readBigInt64BE(1);

export function encodeFormerRevision(revision: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeDoubleLE(revision);
  return bytes;
}

export const decodeFormerRevision = (value: Uint8Array): number => asBuffer(value).readDoubleLE();

/** The row key of a user or role. */
export const nameKey = (kind: string, name: string): string => kind + toLatin1(Buffer.from(name));
export const nameOfKey = (key: string): string => fromLatin1(key.slice(1)).toString();
