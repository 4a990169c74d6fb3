/**
 * Yields `load(item)` in order, with up to `limit` units of `weight` loading or waiting. One item is always admitted.
 * Loads are not cancelled if one fails or the consumer stops.
 */
export async function* readAhead<T, R>(
  items: Iterable<T>,
  limit: number | (() => number),
  load: (item: T) => Promise<R>,
  weight: (item: T) => number = () => 1,
): AsyncGenerator<R> {
  const queue: { result: Promise<R>; weight: number }[] = [];
  let queued = 0;
  for (const item of items) {
    queued += weight(item);
    while (queued > (typeof limit === "number" ? limit : limit())) {
      const first = queue.shift();
      if (first === undefined) break;
      yield await first.result;
      queued -= first.weight;
    }
    const result = load(item);
    result.catch(() => undefined); // rethrown when it is awaited
    queue.push({ result, weight: weight(item) });
  }
  for (const { result } of queue) yield await result;
}

/** How many requests for small objects run at once. */
export const CONCURRENT_REQUESTS = 32;

/** Like `Promise.all` over `items`, with bounded concurrency. */
export async function mapConcurrently<T, R>(items: Iterable<T>, load: (item: T) => Promise<R>): Promise<R[]> {
  return Array.fromAsync(readAhead(items, CONCURRENT_REQUESTS, load));
}
