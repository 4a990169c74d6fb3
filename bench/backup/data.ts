/** The data that is backed up, and the digest by which a copy is checked. */
import { createHash, randomBytes } from "node:crypto";

const VALUE_BYTES = 1_000;
/** etcd allows 128 operations in a transaction. */
const BATCH_ROWS = 100;

export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Generates `mb` MB of incompressible values in key order. Returns what {@link checkRows} expects. */
export async function generateRows(
  mb: number,
  write: (batch: readonly { readonly key: Buffer; readonly value: Buffer }[]) => Promise<void>,
  concurrency = 1,
): Promise<string> {
  const hash = createHash("sha1");
  const writes: Promise<void>[] = [];
  for (let first = 0; first < (mb * 1e6) / VALUE_BYTES; first += BATCH_ROWS) {
    const values = randomBytes(BATCH_ROWS * VALUE_BYTES);
    const batch = Array.from({ length: BATCH_ROWS }, (_, i) => ({
      key: Buffer.from(`data/${String(first + i).padStart(11, "0")}`),
      value: values.subarray(i * VALUE_BYTES, (i + 1) * VALUE_BYTES),
    }));
    for (const { key, value } of batch) hash.update(key).update(value);
    if (writes.push(write(batch)) === concurrency) await Promise.all(writes.splice(0));
  }
  await Promise.all(writes);
  return hash.digest("hex");
}

export async function digestOf(rows: AsyncIterable<Row>): Promise<string> {
  const hash = createHash("sha1");
  for await (const { key, value } of rows) hash.update(key).update(value);
  return hash.digest("hex");
}

export async function checkRows(name: string, rows: AsyncIterable<Row>, digest: string): Promise<void> {
  if ((await digestOf(rows)) !== digest) throw new Error(`${name} differs from the data that was written`);
}
