/** Finds the newest version of each key among rows in revision order, with about 100 bytes of memory per key. */
import { createHash } from "node:crypto";
import { toLatin1 } from "@rhea/common";

const DIGEST_BYTES = 32;

export class LiveRows {
  /** For each key that is not deleted, the index of the row with its value. */
  readonly #newest = new Map<string, number>();
  #rowCount = 0;

  get rowCount(): number {
    return this.#rowCount;
  }

  get keyCount(): number {
    return this.#newest.size;
  }

  add(key: Uint8Array, isDeletion: boolean): void {
    // A digest is longer than any key that stands for itself.
    const name = toLatin1(key.length < DIGEST_BYTES ? key : createHash("sha256").update(key).digest());
    if (isDeletion) this.#newest.delete(name);
    else this.#newest.set(name, this.#rowCount);
    this.#rowCount++;
  }

  /** Returns the indexes of the live rows in ascending order, and frees the keys. */
  finish(): Float64Array {
    const indexes = Float64Array.from(this.#newest.values()).sort();
    this.#newest.clear();
    return indexes;
  }
}
