/**
 * Reads the buckets of an untrusted bbolt file. A scan refuses a page that it reaches twice, so its work is bounded by
 * the file's size.
 */
import { RheaError } from "@rhea/common";
import {
  BUCKET_BYTES,
  ELEMENT_BYTES,
  HEADER_BYTES,
  IS_BUCKET,
  KIND,
  MAGIC,
  META,
  VERSION,
  metaChecksum,
} from "./bolt-format.js";

/** A file that does not change while it is read. */
export interface FileBytes {
  /** The file's name in error messages. */
  readonly name: string;
  readonly size: number;
  /** Bytes that the caller may keep; fewer only at the end of the file. */
  read(position: number, length: number): Buffer;
}

interface ReadRow {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly isBucket: boolean;
}

const MAX_NODE_BYTES = 256 << 20;
const MAX_PAGES = 2 ** 26;
const PAGE_SIZES = Array.from({ length: 8 }, (_, power) => 512 << power);

/** The error for a file that is not what etcd writes. */
export function damaged(file: FileBytes, problem: string): RheaError {
  return new RheaError("CORRUPTION", `${file.name} is damaged: ${problem}; use another copy or snapshot`);
}

const numberAt = (bytes: Buffer, at: number): number => Number(bytes.readBigUInt64LE(at));

/** Every method throws CORRUPTION if the file is damaged. */
export class BoltReader {
  readonly #file: FileBytes;
  readonly #pageBytes: number;
  readonly #pages: number;
  readonly #root: number;

  /** Throws INVALID_ARGUMENT for another kind of file. */
  constructor(file: FileBytes) {
    this.#file = file;
    const start = file.read(0, META.end);
    if (start.length < META.end || start.readUInt32LE(META.magic) !== MAGIC) {
      const advice = "give a file of etcdctl snapshot save, not compressed, or a stopped member's member/snap/db";
      throw new RheaError("INVALID_ARGUMENT", `${file.name} is no snapshot of etcd: ${advice}`);
    }
    this.#pageBytes = start.readUInt32LE(META.pageBytes);
    if (!PAGE_SIZES.includes(this.#pageBytes)) throw damaged(file, `its pages have ${this.#pageBytes} bytes`);
    // Both meta pages must be valid. bbolt accepts one, and might then silently return older data.
    const [first, second] = [this.#meta(0), this.#meta(1)];
    const meta = numberAt(first, META.transaction) > numberAt(second, META.transaction) ? first : second;
    this.#root = numberAt(meta, META.root);
    this.#pages = numberAt(meta, META.pages);
    const bytes = this.#pages * this.#pageBytes;
    if (bytes > file.size) throw damaged(file, `it is cut off after ${file.size} of ${bytes} bytes`);
    if (this.#pages > MAX_PAGES) throw damaged(file, `it has ${this.#pages} pages, over ${MAX_PAGES}`);
  }

  /** A bucket's rows in key order; undefined if there is no such bucket. */
  bucket(name: string): Iterable<ReadRow> | undefined {
    const wanted = Buffer.from(name);
    for (const { key, value, isBucket } of this.#inOrder(this.#leaves(this.#root))) {
      if (!key.equals(wanted)) continue;
      if (!isBucket || value.length < BUCKET_BYTES) throw damaged(this.#file, `"${name}" is no bucket`);
      const root = numberAt(value, 0);
      return this.#inOrder(root === 0 ? [value.subarray(BUCKET_BYTES)] : this.#leaves(root));
    }
    return undefined;
  }

  #read(page: number, length: number): Buffer {
    const bytes = this.#file.read(page * this.#pageBytes, length);
    if (bytes.length < length) throw damaged(this.#file, `it is cut off in page ${page}`);
    return bytes;
  }

  #meta(page: number): Buffer {
    const meta = this.#read(page, META.end);
    if (meta.readBigUInt64LE(META.checksum) !== metaChecksum(meta))
      throw damaged(this.#file, `the checksum of page ${page} is wrong`);
    const version = meta.readUInt32LE(META.version);
    if (version !== VERSION) throw damaged(this.#file, `its format is ${version}, not ${VERSION}`);
    return meta;
  }

  *#leaves(root: number): Generator<Buffer> {
    const isUsed = new Uint8Array(this.#pages);
    const use = (page: number): number => {
      if (page < 2 || page >= this.#pages) throw damaged(this.#file, `page ${page} is not among its ${this.#pages}`);
      if (isUsed[page] === 1) throw damaged(this.#file, `page ${page} is used twice`);
      isUsed[page] = 1;
      return page;
    };
    const waiting = [use(root)];
    for (let page = waiting.pop(); page !== undefined; page = waiting.pop()) {
      let node = this.#read(page, this.#pageBytes);
      if (numberAt(node, 0) !== page) throw damaged(this.#file, `page ${page} has another one's number`);
      const pages = node.readUInt32LE(12) + 1;
      if (pages * this.#pageBytes > MAX_NODE_BYTES) throw damaged(this.#file, `page ${page} claims ${pages} pages`);
      for (let further = 1; further < pages; further++) use(page + further);
      if (pages > 1) node = this.#read(page, pages * this.#pageBytes);
      if (node.readUInt16LE(8) !== KIND.branch) {
        if (page !== root && node.readUInt16LE(10) === 0) throw damaged(this.#file, `page ${page} is empty`);
        yield node;
        continue;
      }
      const count = this.#count(node, KIND.branch);
      if (count === 0 || node.readUInt32LE(HEADER_BYTES) !== count * ELEMENT_BYTES)
        throw damaged(this.#file, `page ${page} does not have ${count} children, as it says`);
      for (let index = count - 1; index >= 0; index--)
        waiting.push(use(numberAt(node, HEADER_BYTES + index * ELEMENT_BYTES + 8)));
    }
  }

  #count(node: Buffer, kind: number): number {
    if (node.length < HEADER_BYTES || node.readUInt16LE(8) !== kind)
      throw damaged(this.#file, "a bucket has a page that is neither branch nor leaf");
    const count = node.readUInt16LE(10);
    if (HEADER_BYTES + count * ELEMENT_BYTES <= node.length) return count;
    throw damaged(this.#file, `page ${numberAt(node, 0)} has no room for its ${count} rows`);
  }

  *#inOrder(leaves: Iterable<Buffer>): Generator<ReadRow> {
    let previous: Buffer | undefined;
    for (const leaf of leaves) {
      const count = this.#count(leaf, KIND.leaf);
      let end = HEADER_BYTES + count * ELEMENT_BYTES;
      for (let index = 0; index < count; index++) {
        const at = HEADER_BYTES + index * ELEMENT_BYTES;
        const keyAt = at + leaf.readUInt32LE(at + 4);
        const valueAt = keyAt + leaf.readUInt32LE(at + 8);
        // bbolt leaves no gaps, so this also notices a wrong count or length.
        const isInPlace = keyAt === end;
        end = valueAt + leaf.readUInt32LE(at + 12);
        const key = leaf.subarray(keyAt, valueAt);
        if (!isInPlace || end > leaf.length || (previous !== undefined && previous.compare(key) >= 0))
          throw damaged(this.#file, `row ${index} of page ${numberAt(leaf, 0)} is out of place`);
        previous = key;
        yield { key, value: leaf.subarray(valueAt, end), isBucket: (leaf.readUInt32LE(at) & IS_BUCKET) !== 0 };
      }
    }
  }
}

/** Decodes the message in a row. Throws CORRUPTION. */
export function decodeRow<T>(file: FileBytes, codec: { decode(bytes: Uint8Array): T }, bytes: Buffer, what: string): T {
  try {
    return codec.decode(bytes);
  } catch (thrown) {
    throw damaged(file, `${what} cannot be read (${RheaError.from(thrown).message})`);
  }
}
