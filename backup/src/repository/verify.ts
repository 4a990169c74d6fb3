/** Verifies a restore point, and finds the last intact one if it is damaged. */
import { RheaError } from "@rhea/common";
import { chainOf, chainsUpTo, endOf, listChains } from "./catalog.js";
import type { Chain } from "./chain.js";
import { checkPoint, type ReadCounts, type Verified } from "./check-point.js";
import { parseChain, pointId, rfc3339, timeOf, type ManifestEntry } from "./names.js";
import { isUnreadable } from "./read-blocks.js";
import type { PointSelector, Repository } from "./restore-point.js";
import { selectPoint } from "./select-point.js";

export interface Verification extends ReadCounts {
  readonly id: string;
  readonly time: string;
  readonly clusterId: number;
  readonly warnings: readonly string[];
}

/** The chain's newest complete point up to `limitMs` that this version and these keys can restore. */
async function findLastIntact(
  repository: Repository,
  chain: Chain,
  limitMs: number,
  verified: Verified,
): Promise<ManifestEntry | undefined> {
  const isIntact = async (entry: ManifestEntry): Promise<boolean> => {
    try {
      await checkPoint(repository, chain, entry, verified);
      return true;
    } catch (thrown) {
      if (isUnreadable(thrown)) return false;
      throw thrown;
    }
  };
  const points = chain.entries.filter(({ isComplete, timeMs }) => isComplete && timeMs <= limitMs);
  let best: ManifestEntry | undefined;
  for (const segment of new Set(points.map((entry) => entry.segment).reverse())) {
    const afterMs = best?.timeMs ?? -1;
    // Within a segment each point needs all earlier ones, so a binary search finds the last intact one.
    let rest = points.filter((entry) => entry.segment === segment && entry.timeMs > afterMs);
    for (let entry = rest[0]; entry !== undefined; entry = rest[rest.length >> 1]) {
      const at = rest.indexOf(entry);
      if (await isIntact(entry)) [best, rest] = [entry, rest.slice(at + 1)];
      else rest = rest.slice(0, at);
    }
  }
  return best;
}

/**
 * Checks every hash and decodes every row. Throws as `resolvePoint` does. A CORRUPTION names the first damaged object
 * and the same cluster's last intact point.
 */
export async function verifyPoint(
  repository: Repository,
  selector: PointSelector = {},
  onProgress?: (doneBytes: number, totalBytes: number) => void,
): Promise<Verification> {
  const chains = await listChains(repository.store, selector.clusterId);
  const verified: Verified = { data: new Map() };
  try {
    const { target, warnings } = await selectPoint(repository, chains, selector);
    const counts = await checkPoint(
      repository,
      await chainOf(chains, target.entry),
      target.entry,
      verified,
      onProgress,
    );
    return {
      id: pointId(target.entry),
      time: rfc3339(target.timeMs),
      clusterId: target.clusterId,
      ...counts,
      warnings,
    };
  } catch (cause) {
    const { code, message, details } = RheaError.from(cause);
    if (code !== "CORRUPTION" || details.file === undefined) throw cause;
    const { clusterId } = parseChain(details.file.split("/")[1] ?? "");
    const own = chains.filter((chain) => chain.clusterId === clusterId);
    const limitMs = selector.id === undefined ? (selector.atMs ?? Infinity) : timeOf(selector.id);
    let intact: ManifestEntry | undefined;
    for (const chain of chainsUpTo(own, limitMs)) {
      if (endOf(chain) <= (intact?.timeMs ?? 0)) break;
      const found = await findLastIntact(repository, await chain.load(), limitMs, verified);
      if ((found?.timeMs ?? 0) > (intact?.timeMs ?? 0)) intact = found;
    }
    const advice =
      intact === undefined
        ? "no earlier point is intact"
        : `the last intact point is of ${rfc3339(intact.timeMs)}: use --id ${pointId(intact)}`;
    throw new RheaError(code, `${message}; ${advice}`, { cause, details });
  }
}
