/** Reads the manifests from a base backup up to one of its incremental restore points. */
import { corruptObject } from "../objects/object-header.js";
import type { Chain } from "./chain.js";
import { readManifest, type Manifest } from "./manifest.js";
import { manifestPrefix, parseManifestName, type ManifestEntry } from "./names.js";
import { CONCURRENT_REQUESTS, readAhead } from "./read-ahead.js";
import type { ObjectRef, Repository } from "./restore-point.js";

/**
 * Follows parents back from `target`, because a chain branches if two agents resume it. A segment, the part that one
 * agent process wrote, never branches.
 */
async function findLineage(
  repository: Repository,
  { entries }: Pick<Chain, "entries">,
  target: ManifestEntry,
  after: ObjectRef | undefined,
): Promise<ManifestEntry[]> {
  const byPrefix = new Map(entries.map((entry) => [manifestPrefix(entry, entry.index), entry]));
  const lineage: ManifestEntry[] = [];
  let entry: ManifestEntry | undefined = target;
  while (entry !== undefined && entry.name !== after?.name) {
    lineage.push(entry);
    const listed: ManifestEntry | undefined = byPrefix.get(manifestPrefix(entry, entry.index - 1));
    // The listing saves a sequential read for all but a segment's first manifest.
    if (listed !== undefined && listed.timeMs < entry.timeMs) entry = listed;
    else entry = parseManifestName((await readManifest(repository, entry)).parent?.name ?? "");
  }
  return lineage.reverse();
}

/**
 * Yields the base first and `target` last, and checks that each manifest has the hash of the one before.
 * If the manifest `after` is among them, it yields only the later ones.
 */
export async function* readLineage(
  repository: Repository,
  chain: Pick<Chain, "entries">,
  target: ManifestEntry,
  after?: ObjectRef,
): AsyncGenerator<Manifest> {
  const lineage = await findLineage(repository, chain, target, after);
  let previous = after;
  for await (const manifest of readAhead(lineage, CONCURRENT_REQUESTS, (entry) => readManifest(repository, entry))) {
    const { parent, self } = manifest;
    if (parent !== undefined && parent.sha256 !== previous?.sha256)
      throw corruptObject(parent.name, `does not match the SHA-256 in ${self.name}`);
    previous = self;
    yield manifest;
  }
}
