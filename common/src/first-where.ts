/** Binary search, like Go's sort.Search: the first index at which the monotonic predicate holds, or `items.length`. */
export function firstWhere<T>(items: ArrayLike<T>, isReached: (item: T) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isReached(items[middle] as T)) high = middle;
    else low = middle + 1;
  }
  return low;
}
