/** Rows that were read recently. A read from LevelDB costs as much as all the rest of a get, even when it has the row in memory. */

/** What a row takes of memory beside its bytes, about. */
const ROW_BYTES = 256;
const LARGEST_BYTES = 16 << 10;

/** Two generations: a row that is not read while the newer one fills up goes with the older one. */
export class RowCache {
  readonly #generationBytes: number;
  #newer = new Map<string, Buffer>();
  #older = new Map<string, Buffer>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#generationBytes = maxBytes / 2;
  }

  get isEmpty(): boolean {
    return this.#newer.size + this.#older.size === 0;
  }

  get(key: string): Buffer | undefined {
    const fresh = this.#newer.get(key);
    if (fresh !== undefined) return fresh;
    const value = this.#older.get(key);
    if (value !== undefined) this.put(key, value);
    return value;
  }

  put(key: string, value: Buffer): void {
    if (value.length > LARGEST_BYTES) return;
    this.#newer.set(key, value);
    if ((this.#bytes += ROW_BYTES + key.length + value.length) <= this.#generationBytes) return;
    this.#older = this.#newer;
    this.#newer = new Map();
    this.#bytes = 0;
  }

  forget(key: string): void {
    this.#newer.delete(key);
    this.#older.delete(key);
  }

  clear(): void {
    this.#newer.clear();
    this.#older.clear();
    this.#bytes = 0;
  }
}
