import { loadChain } from "../repository/chain.js";
import { checkPoint, type ReadCounts, type Verified } from "../repository/check-point.js";
import { chainOfData, packName, type ManifestEntry } from "../repository/names.js";
import { readPack } from "../repository/packs.js";
import { undefinedIfUnreadable } from "../repository/read-blocks.js";
import type { Repository } from "../repository/restore-point.js";

/** Verifies incrementally: it downloads each object once, and afterwards checks only that it is still listed. */
export class Verifier {
  readonly #repository: Repository;
  #verified: Verified = { data: new Map() };

  constructor(repository: Repository) {
    this.#repository = repository;
  }

  /** Makes the next verification a full pass. */
  reset(): void {
    this.#verified = { data: new Map() };
  }

  /** Throws CORRUPTION if the point cannot be restored. */
  async verify(entry: ManifestEntry): Promise<ReadCounts> {
    const { store } = this.#repository;
    const verified = this.#verified;
    const listed = await loadChain(store, entry.chain);
    const unlisted = new Set(verified.data.keys());
    const packs = new Set<string>();
    for (const chain of new Set([...unlisted].flatMap((name) => chainOfData(name) ?? [])))
      for await (const { name } of store.list(`data/${chain}/`)) unlisted.delete(name);
    for (const name of unlisted) packs.add(packName(name));
    for (const pack of packs)
      for (const name of (await readPack(store, pack).catch(undefinedIfUnreadable))?.keys() ?? [])
        unlisted.delete(name);
    for (const name of unlisted) verified.data.delete(name);
    // Something is missing, so check again from the base to learn whether this point depends on it.
    if (unlisted.size > 0 || listed.damage.length > 0) verified.manifest = undefined;
    const counts = await checkPoint(this.#repository, listed, entry, verified);
    for (const [name, chain] of verified.data) if (chain !== entry.chain) verified.data.delete(name);
    return counts;
  }
}
