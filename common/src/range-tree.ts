/**
 * Finds the ranges that contain a key. It is a treap ordered by start, in which each node stores the greatest end in
 * its subtree.
 */
import type { Rng } from "./env.js";
import type { KeyRange } from "./key-range.js";

/** Above every Latin-1 key. */
const NO_END = "\u0100";

interface Node<T> {
  readonly item: T;
  readonly start: string;
  readonly end: string;
  /** Orders equal starts. */
  readonly serial: number;
  /** Random, and never above the parent's. That keeps the expected depth logarithmic. */
  readonly priority: number;
  greatestEnd: string;
  left: Node<T> | undefined;
  right: Node<T> | undefined;
}

/** An interval tree of ranges [start, end) of Latin-1 keys. An empty `end` means no upper bound. */
export class RangeTree<T extends KeyRange> {
  readonly #nodes = new Map<T, Node<T>>();
  #root: Node<T> | undefined;
  #serials = 0;
  readonly #rng: Rng;

  /** `rng` must be unpredictable, or a client could unbalance the tree and overflow the stack. */
  constructor(rng: Rng) {
    this.#rng = rng;
  }

  get size(): number {
    return this.#nodes.size;
  }

  items(): T[] {
    return [...this.#nodes.keys()];
  }

  /** The item must not be in the tree yet. Its range is copied, so a later change of the item has no effect. */
  add(item: T): void {
    const [serial, end] = [++this.#serials, item.end === "" ? NO_END : item.end];
    const priority = this.#rng.int(2 ** 30);
    const node = {
      item,
      start: item.start,
      end,
      serial,
      priority,
      greatestEnd: end,
      left: undefined,
      right: undefined,
    };
    this.#nodes.set(item, node);
    const [before, after] = split(this.#root, node);
    this.#root = join(join(before, node), after);
  }

  delete(item: T): void {
    const node = this.#nodes.get(item);
    if (node === undefined) return;
    this.#nodes.delete(item);
    this.#root = without(this.#root, node);
  }

  /** Returns a new array, because the tree may change while callers iterate over the result. */
  holding(key: string): T[] {
    const found: T[] = [];
    collect(this.#root, key, found);
    return found;
  }
}

function collect<T>(node: Node<T> | undefined, key: string, found: T[]): void {
  if (node === undefined || key >= node.greatestEnd) return;
  collect(node.left, key, found);
  if (key < node.start) return;
  if (key < node.end) found.push(node.item);
  collect(node.right, key, found);
}

const isBefore = <T>(a: Node<T>, b: Node<T>): boolean =>
  a.start === b.start ? a.serial < b.serial : a.start < b.start;

/** Every change of a node's children goes through here, which keeps `greatestEnd` correct. */
function link<T>(node: Node<T>, left: Node<T> | undefined, right: Node<T> | undefined): Node<T> {
  node.left = left;
  node.right = right;
  node.greatestEnd = node.end;
  if (left !== undefined && left.greatestEnd > node.greatestEnd) node.greatestEnd = left.greatestEnd;
  if (right !== undefined && right.greatestEnd > node.greatestEnd) node.greatestEnd = right.greatestEnd;
  return node;
}

/** The nodes before `at`, and the others. */
function split<T>(node: Node<T> | undefined, at: Node<T>): [Node<T> | undefined, Node<T> | undefined] {
  if (node === undefined) return [undefined, undefined];
  if (isBefore(node, at)) {
    const [before, after] = split(node.right, at);
    return [link(node, node.left, before), after];
  }
  const [before, after] = split(node.left, at);
  return [before, link(node, after, node.right)];
}

/** All of `a` come before all of `b`. */
function join<T>(a: Node<T> | undefined, b: Node<T> | undefined): Node<T> | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return a.priority > b.priority ? link(a, a.left, join(a.right, b)) : link(b, join(a, b.left), b.right);
}

function without<T>(node: Node<T> | undefined, gone: Node<T>): Node<T> | undefined {
  if (node === undefined) return undefined;
  if (node === gone) return join(node.left, node.right);
  if (isBefore(gone, node)) return link(node, without(node.left, gone), node.right);
  return link(node, node.left, without(node.right, gone));
}
