import { createRequire } from "node:module";
import type sortedBtree from "sorted-btree";

/** A map ordered by string keys, with O(1) clones. Latin-1 keys order like their bytes. */
export type OrderedMap<V> = InstanceType<typeof sortedBtree.default<string, V>>;

export function createOrderedMap<V>(): OrderedMap<V> {
  // The package is CommonJS with an `__esModule` mark: an import's default is the class under some loaders and its
  // namespace under others.
  // Keep the call in this exact form: scripts/setup/bundle.mjs matches its text to include the package.
  const { default: BTree } = createRequire(import.meta.url)("sorted-btree") as typeof sortedBtree;
  return new BTree<string, V>(undefined, (a, b) => (a < b ? -1 : a > b ? 1 : 0));
}
