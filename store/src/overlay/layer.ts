/** One layer of the overlay: the writes of one or more turns. Changes until it is sealed, never after. */

/** The writes of a layer. `undefined` as a value: deleted. */
export class Layer {
  readonly writes = new Map<string, Buffer | undefined>();
  /** Bytes of the keys and values that it holds now. Markers are kept by this count, so what was overwritten must not be in it. */
  bytes = 0;
  #sortedKeys: string[] | undefined;

  put(key: string, value: Buffer | undefined): void {
    this.#sortedKeys = undefined;
    const { size } = this.writes;
    const replaced = this.writes.get(key);
    this.writes.set(key, value);
    this.bytes += (value?.length ?? 0) - (replaced?.length ?? 0) + (this.writes.size > size ? key.length + 64 : 0);
  }

  /** Keys in order, made at the first scan that meets this layer. */
  sortedKeys(): readonly string[] {
    this.#sortedKeys ??= [...this.writes.keys()].sort();
    return this.#sortedKeys;
  }
}

/** Joins layers, oldest first, into one that says the same. */
export function joinLayers(layers: readonly Layer[]): Layer {
  const joined = new Layer();
  for (const layer of layers) for (const [key, value] of layer.writes) joined.put(key, value);
  return joined;
}
