import type { Row, RowIterator } from "../host.js";

/** Yields an iterator's slices, and closes it. Another thread reads the next slice while the caller works on one. */
export async function* readingAhead(
  iterator: RowIterator,
  read: () => Promise<readonly Row[]>,
): AsyncGenerator<readonly Row[], void> {
  let next = read();
  try {
    for (let rows: readonly Row[]; (rows = await next).length > 0; yield rows) {
      next = read();
      next.catch(() => undefined); // it may fail before it is awaited
    }
  } finally {
    await Promise.allSettled([next]);
    await iterator.close();
  }
}
