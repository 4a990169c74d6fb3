/** The bulk data. A row follows from its index, so it can be checked without a copy. */
import { createCipheriv } from "node:crypto";

export const MIB = 2 ** 20;
/** What a store adds to a row's key and value. */
export const ROW_OVERHEAD_BYTES = 15;
export const BULK_RANGE = ["bulk/", "bulk0"] as const;
const AES_BLOCK_BYTES = 16;

export interface DataSet {
  readonly valueBytes: number;
  /** Whether keys sort by index. Otherwise consecutive keys are spread over the whole range. */
  readonly isAscending: boolean;
}

/** etcd/load/main.go has the same keys. */
export function bulkKey({ isAscending }: DataSet, index: number): string {
  const hash = isAscending ? "" : (Math.imul(index, 0x9e3779b1) >>> 0).toString(16).padStart(8, "0");
  return `bulk/${hash}${String(index).padStart(9, "0")}`;
}

/** The values are parts of one AES key stream, which is incompressible and can be read from any offset. */
export function bulkRows(data: DataSet, first: number, count: number): { key: string; value: Buffer }[] {
  const blocks = Math.ceil(data.valueBytes / AES_BLOCK_BYTES);
  const stride = blocks * AES_BLOCK_BYTES;
  const counter = Buffer.alloc(AES_BLOCK_BYTES);
  counter.writeBigUInt64BE(BigInt(first * blocks), 8);
  const stream = createCipheriv("aes-128-ctr", Buffer.alloc(16), counter).update(Buffer.alloc(count * stride));
  return Array.from({ length: count }, (_, i) => ({
    key: bulkKey(data, first + i),
    value: stream.subarray(i * stride, i * stride + data.valueBytes),
  }));
}
