/**
 * Finds the newest version of each key among rows in revision order, with under 25 bytes of memory per key. It is a
 * chained hash table in typed arrays, which never copies its entries. A key is identified by 96 bits of its SHA-256, so
 * collisions are negligible.
 */
import { hash } from "node:crypto";

const MIN_BUCKETS = 16;
const CHUNK_ENTRIES = 2 ** 10;
/** The words of an entry. The first three are from the digest. */
const [ROW, NEXT, ENTRY_WORDS] = [3, 4, 5];
const NONE = 0;
const DELETED = 2 ** 32 - 1;

export class LiveRows {
  /** The first entry of each chain. Entries are numbered from 1, and a deleted key keeps its entry. */
  #buckets = new Uint32Array(MIN_BUCKETS);
  #chunks: Uint32Array[] = [];
  readonly #digest = Buffer.alloc(12);
  #entryCount = 0;
  #rowCount = 0;
  #keyCount = 0;

  get rowCount(): number {
    return this.#rowCount;
  }

  get keyCount(): number {
    return this.#keyCount;
  }

  /** Call it for every row, deletions included: readers find the live rows by their indexes in a second pass. */
  add(key: Uint8Array, isDeletion: boolean): void {
    const entry = this.#findOrInsert(key);
    this.#keyCount += Number(!isDeletion) - Number(this.#get(entry, ROW) !== DELETED);
    this.#set(entry, ROW, isDeletion ? DELETED : this.#rowCount);
    this.#rowCount++;
  }

  /** Returns the indexes of the live rows in ascending order, and frees the keys. Call it once. */
  finish(): Uint32Array {
    const indexes = new Uint32Array(this.#keyCount);
    for (let entry = 1, count = 0; entry <= this.#entryCount; entry++)
      if (this.#get(entry, ROW) !== DELETED) indexes[count++] = this.#get(entry, ROW);
    [this.#buckets, this.#chunks] = [new Uint32Array(0), []];
    return indexes.sort();
  }

  #findOrInsert(key: Uint8Array): number {
    const digest = this.#digest;
    // A string is much cheaper to allocate than a Buffer.
    digest.write(hash("sha256", key, "binary"), "binary");
    const [a, b, c] = [digest.readUInt32LE(0), digest.readUInt32LE(4), digest.readUInt32LE(8)];
    const first = this.#buckets[a % this.#buckets.length] ?? NONE;
    for (let entry = first; entry !== NONE; entry = this.#get(entry, NEXT))
      if (this.#get(entry, 0) === a && this.#get(entry, 1) === b && this.#get(entry, 2) === c) return entry;
    const added = ++this.#entryCount;
    [a, b, c, DELETED].forEach((value, word) => this.#set(added, word, value));
    this.#link(added);
    if (added > 2 * this.#buckets.length) {
      this.#buckets = new Uint32Array(added);
      for (let entry = 1; entry <= added; entry++) this.#link(entry);
    }
    return added;
  }

  #link(entry: number): void {
    const bucket = this.#get(entry, 0) % this.#buckets.length;
    this.#set(entry, NEXT, this.#buckets[bucket] ?? NONE);
    this.#buckets[bucket] = entry;
  }

  #chunkOf(entry: number): Uint32Array {
    return (this.#chunks[Math.floor(entry / CHUNK_ENTRIES)] ??= new Uint32Array(CHUNK_ENTRIES * ENTRY_WORDS));
  }

  #get(entry: number, word: number): number {
    return this.#chunkOf(entry)[(entry % CHUNK_ENTRIES) * ENTRY_WORDS + word] ?? 0;
  }

  #set(entry: number, word: number, value: number): void {
    this.#chunkOf(entry)[(entry % CHUNK_ENTRIES) * ENTRY_WORDS + word] = value;
  }
}
