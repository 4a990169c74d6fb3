/** Sets an entry as the map's newest. If the map then has over `maxSize`, evicts the one that was set longest ago. */
export function setBounded<Key, Value>(map: Map<Key, Value>, key: Key, value: Value, maxSize: number): void {
  map.delete(key);
  const [oldest = key] = map.set(key, value).keys();
  if (map.size > maxSize) map.delete(oldest);
}
