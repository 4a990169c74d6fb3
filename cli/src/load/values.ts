import { randomBytes } from "node:crypto";

/** Enough different values that LevelDB cannot compress a block. */
const VALUES = 8192;
const VALUE_STRIDE_BYTES = 128;

/** Returns a source of random values of this size. A value is good until the next one is taken. */
export function createValues(valueBytes: number): () => Buffer {
  const pool = randomBytes(VALUES * VALUE_STRIDE_BYTES + valueBytes);
  const values = Array.from({ length: VALUES }, (_, i) =>
    pool.subarray(i * VALUE_STRIDE_BYTES).subarray(0, valueBytes),
  );
  let taken = 0;
  return () => {
    // The client copies a value before `put` returns, so the buffer can be modified and reused.
    const value = values[++taken % VALUES] ?? pool;
    if (valueBytes >= 4) value.writeUInt32LE(taken >>> 0);
    return value;
  };
}
