import { listChains } from "../repository/catalog.js";
import { checkPoint, type ReadCounts, type Verified } from "../repository/check-point.js";
import { chainOfData, type ManifestEntry } from "../repository/names.js";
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
    const chains = await listChains(store, entry.chain);
    const unlisted = new Set(verified.data.keys());
    for (const chain of new Set([...unlisted].flatMap((name) => chainOfData(name) ?? [])))
      for await (const { name } of store.list(`data/${chain}/`)) unlisted.delete(name);
    for (const name of unlisted) verified.data.delete(name);
    // Something is missing, so check again from the base to learn whether this point depends on it.
    if (unlisted.size > 0 || chains.some(({ damage }) => damage.length > 0)) verified.manifest = undefined;
    const counts = await checkPoint(this.#repository, chains, entry, verified);
    for (const [name, chain] of verified.data) if (chain !== entry.chain) verified.data.delete(name);
    return counts;
  }
}
