/**
 * One layer of the overlay, the write-back buffer over the storage engine. Like a memtable, it is immutable once
 * sealed.
 */

export interface Layer {
  /** Keys that it writes or deletes. */
  readonly size: number;
  /**
   * The size of the layer's current keys and values. It must exclude overwritten ones, because batch markers are
   * retained by this count.
   */
  readonly bytes: number;
  has(key: string): boolean;
  /** Returns undefined for a key that the layer deletes. */
  get(key: string): Buffer | undefined;
  /** Its keys in order; `index` is below `size`. */
  keyAt(index: number): string;
  entries(): Iterable<readonly [string, Buffer | undefined]>;
}

/** A layer that accepts writes in any order. */
export class MapLayer implements Layer {
  bytes = 0;
  readonly #writes = new Map<string, Buffer | undefined>();
  /** Made at the first scan that meets this layer, or for its batch. */
  #sortedKeys: string[] | undefined;
  /** The progress of {@link MapLayer.sortSome}: sorted runs one after another, and the keys that are in none yet. */
  #sorting: { readonly runs: string[]; readonly rest: string[] } | undefined;

  get size(): number {
    return this.#writes.size;
  }

  put(key: string, value: Buffer | undefined): void {
    this.#sortedKeys = this.#sorting = undefined;
    const { size } = this.#writes;
    const replaced = this.#writes.get(key);
    this.#writes.set(key, value);
    this.bytes += (value?.length ?? 0) - (replaced?.length ?? 0) + (this.#writes.size > size ? key.length + 64 : 0);
  }

  has(key: string): boolean {
    return this.#writes.size > 0 && this.#writes.has(key);
  }

  get(key: string): Buffer | undefined {
    return this.#writes.get(key);
  }

  keyAt(index: number): string {
    return (this.#sortedKeys ??= [...this.#writes.keys()].sort())[index] ?? "";
  }

  /** In key order once the layer is sorted. */
  entries(): Iterable<readonly [string, Buffer | undefined]> {
    return this.#sortedKeys === undefined ? this.#writes : this.#entriesOf(this.#sortedKeys);
  }

  /**
   * Takes one step of a sort, and returns whether the layer is sorted. A step sorts a run of `count` keys. The last one
   * merges the runs, which the built-in sort does in a fraction of the time that unsorted keys take.
   */
  sortSome(count: number): boolean {
    if (this.#sortedKeys === undefined) {
      const { runs, rest } = (this.#sorting ??= { runs: [], rest: [...this.#writes.keys()] });
      for (const key of rest.splice(-count).sort()) runs.push(key);
      if (rest.length > 0) return false;
      this.#sortedKeys = runs.sort();
    }
    this.#sorting = undefined;
    return true;
  }

  *#entriesOf(keys: readonly string[]): Iterable<readonly [string, Buffer | undefined]> {
    for (const key of keys) yield [key, this.#writes.get(key)];
  }
}

/** Copying a larger layer, and sorting it again, would stall the event loop. */
const MAX_JOINED_KEYS = 4_096;

const isJoinable = (layer: Layer | undefined): boolean => layer instanceof MapLayer && layer.size <= MAX_JOINED_KEYS;

/** Merges adjacent small map layers into one. The result has the same contents, oldest layer first. */
export function joinLayers(layers: readonly Layer[]): Layer[] {
  const fewer: Layer[] = [];
  let joined: MapLayer | undefined;
  for (const [at, layer] of layers.entries()) {
    if (!isJoinable(layer)) joined = undefined;
    else if (joined === undefined && isJoinable(layers[at + 1])) fewer.push((joined = new MapLayer()));
    if (joined === undefined) fewer.push(layer);
    else for (const [key, value] of layer.entries()) joined.put(key, value);
  }
  return fewer;
}

/** The position of the first key that is not below `bound`. */
export function lowerBound(layer: Layer, bound: string): number {
  let [low, high] = [0, layer.size];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (layer.keyAt(middle) < bound) low = middle + 1;
    else high = middle;
  }
  return low;
}
