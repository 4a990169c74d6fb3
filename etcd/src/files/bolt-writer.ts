/**
 * Builds a bbolt file from front to back out of sorted rows. Children come before their parents, so only one node of
 * each level is in memory.
 */
import { EMPTY_BYTES } from "@rhea/common";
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
  type Row,
} from "./bolt-format.js";

export const PAGE_BYTES = 4096;
/** The freelist follows the two meta pages. */
const FREE_LIST_PAGE = 2;
/** Children per branch node. With etcd's keys, a page has space for one more. */
const CHILDREN = 116;

interface Child {
  readonly key: Uint8Array;
  readonly page: number;
}

const pagesFor = (bytes: number): number => Math.ceil(bytes / PAGE_BYTES);

function blankNode(page: number, kind: number, count: number, pages: number): Buffer {
  const node = Buffer.alloc(pages * PAGE_BYTES);
  node.writeBigUInt64LE(BigInt(page), 0);
  node.writeUInt16LE(kind, 8);
  node.writeUInt16LE(count, 10);
  node.writeUInt32LE(pages - 1, 12);
  return node;
}

/** The meta and freelist pages of a file of `pages` pages, whose last page is the root. */
export function firstPages(pages: number): Buffer[] {
  const metas = [0, 1].map((page) => {
    const meta = blankNode(page, KIND.meta, 0, 1);
    meta.writeUInt32LE(MAGIC, META.magic);
    meta.writeUInt32LE(VERSION, META.version);
    meta.writeUInt32LE(PAGE_BYTES, META.pageBytes);
    meta.writeBigUInt64LE(BigInt(pages - 1), META.root);
    meta.writeBigUInt64LE(BigInt(FREE_LIST_PAGE), META.freeList);
    meta.writeBigUInt64LE(BigInt(pages), META.pages);
    // bbolt writes transaction n to page n % 2.
    meta.writeBigUInt64LE(BigInt(page), META.transaction);
    meta.writeBigUInt64LE(metaChecksum(meta), META.checksum);
    return meta;
  });
  return [...metas, blankNode(FREE_LIST_PAGE, KIND.freeList, 0, 1)];
}

/** Makes the pages after {@link firstPages}, one bucket after the other. */
export class BoltWriter {
  /** The length of the file so far. */
  pages = FREE_LIST_PAGE + 1;
  readonly #onNode: ((node: Buffer) => void) | undefined;
  readonly #buckets: Row[] = [];
  #rows: Row[] = [];
  #leafBytes = HEADER_BYTES;
  /** The nodes that have no parent yet, by height. */
  #orphans: Child[][] = [];

  /**
   * Without `onNode`, pages are only counted. The same rows must give the same count with it, because a snapshot sends
   * its meta pages after a counting pass. `onNode` may keep its buffer.
   */
  constructor(onNode?: (node: Buffer) => void) {
    this.#onNode = onNode;
  }

  /** Keys must be added in ascending order. */
  add(row: Row): void {
    const bytes = ELEMENT_BYTES + row.key.length + row.value.length;
    const capacity = pagesFor(this.#leafBytes) * PAGE_BYTES;
    const free = capacity - this.#leafBytes;
    // A leaf grows by pages until little of it is wasted: the file's size counts against etcd's quota.
    if (bytes > free && free <= capacity / 8) this.#endLeaf();
    this.#rows.push(row);
    this.#leafBytes += bytes;
  }

  /** Makes a bucket of the rows added since the last one. Names come in order. */
  endBucket(name: string): void {
    const value = Buffer.alloc(BUCKET_BYTES);
    value.writeBigUInt64LE(BigInt(this.#endTree()));
    this.#buckets.push({ key: Buffer.from(name), value, isBucket: true });
  }

  /** The buckets' names must fit one page. */
  end(): void {
    for (const bucket of this.#buckets) this.add(bucket);
    this.#endTree();
  }

  #endTree(): number {
    this.#endLeaf();
    for (let height = 0; ; height++) {
      const [first, ...others] = this.#orphans[height] ?? [];
      if (first !== undefined && others.length === 0) {
        this.#orphans = [];
        return first.page;
      }
      this.#endBranch(height, Infinity);
    }
  }

  #endLeaf(): void {
    const rows = this.#rows;
    const page = this.#place(KIND.leaf, rows.length, this.#leafBytes, (node, dataAt) => {
      for (const [index, { key, value, isBucket }] of rows.entries()) {
        const at = HEADER_BYTES + index * ELEMENT_BYTES;
        node.writeUInt32LE(isBucket === true ? IS_BUCKET : 0, at);
        node.writeUInt32LE(dataAt - at, at + 4);
        node.writeUInt32LE(key.length, at + 8);
        node.writeUInt32LE(value.length, at + 12);
        node.set(key, dataAt);
        node.set(value, dataAt + key.length);
        dataAt += key.length + value.length;
      }
    });
    this.#rows = [];
    this.#leafBytes = HEADER_BYTES;
    this.#addOrphan(0, { key: rows[0]?.key ?? EMPTY_BYTES, page });
  }

  #addOrphan(height: number, child: Child): void {
    const orphans = (this.#orphans[height] ??= []);
    // Leave two children for the next branch, because bbolt panics when it deletes below a branch that has only one.
    if (orphans.push(child) === CHILDREN + 2) this.#endBranch(height, CHILDREN);
  }

  #endBranch(height: number, count: number): void {
    const children = this.#orphans[height]?.splice(0, count) ?? [];
    const bytes = children.reduce((sum, { key }) => sum + ELEMENT_BYTES + key.length, HEADER_BYTES);
    const page = this.#place(KIND.branch, children.length, bytes, (node, dataAt) => {
      for (const [index, child] of children.entries()) {
        const at = HEADER_BYTES + index * ELEMENT_BYTES;
        node.writeUInt32LE(dataAt - at, at);
        node.writeUInt32LE(child.key.length, at + 4);
        node.writeBigUInt64LE(BigInt(child.page), at + 8);
        node.set(child.key, dataAt);
        dataAt += child.key.length;
      }
    });
    this.#addOrphan(height + 1, { key: children[0]?.key ?? EMPTY_BYTES, page });
  }

  #place(kind: number, count: number, bytes: number, fill: (node: Buffer, dataAt: number) => void): number {
    const page = this.pages;
    this.pages += pagesFor(bytes);
    if (this.#onNode === undefined) return page;
    const node = blankNode(page, kind, count, pagesFor(bytes));
    fill(node, HEADER_BYTES + count * ELEMENT_BYTES);
    this.#onNode(node);
    return page;
  }
}
