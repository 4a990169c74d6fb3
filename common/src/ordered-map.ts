import sortedBtree from "sorted-btree";

type Pair<V> = [key: string, value: V];

/**
 * A map ordered by string keys, with O(1) clones. Latin-1 keys order like their bytes. These are methods of
 * sorted-btree, whose own type has another name under each of TypeScript's module resolutions.
 */
export interface OrderedMap<V> {
  readonly size: number;
  get(key: string): V | undefined;
  set(key: string, value: V): boolean;
  delete(key: string): boolean;
  deleteRange(low: string, high: string, includeHigh: boolean): number;
  clear(): void;
  clone(): OrderedMap<V>;
  entries(lowestKey?: string, reusedArray?: (string | V)[]): IterableIterator<Pair<V>>;
  entriesReversed(highestKey?: string, reusedArray?: (string | V)[], skipHighest?: boolean): IterableIterator<Pair<V>>;
  getRange(low: string, high: string, includeHigh?: boolean, maxLength?: number): Pair<V>[];
  getPairOrNextLower(key: string, reusedArray?: Pair<V>): Pair<V> | undefined;
  nextHigherPair(key: string | undefined): Pair<V> | undefined;
  nextLowerPair(key: string | undefined): Pair<V> | undefined;
  valuesArray(): V[];
}

// The package is CommonJS with an `__esModule` mark: the default import is the class under some loaders, and the
// module under others.
const BTree = "default" in sortedBtree ? sortedBtree.default : sortedBtree;

export function createOrderedMap<V>(): OrderedMap<V> {
  return new BTree<string, V>(undefined, (a, b) => (a < b ? -1 : a > b ? 1 : 0));
}
