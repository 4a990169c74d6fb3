import { RheaError } from "@rhea/common";
import { listHeads } from "../repository/chain.js";
import { headName, parseManifestName, type SegmentId } from "../repository/names.js";
import { readObject } from "../repository/read-blocks.js";
import type { Repository } from "../repository/restore-point.js";

/**
 * Throws INVALID_CONFIG unless the keys can read what the last writer stored, so that a forgotten key never puts plain
 * text among encrypted backups.
 */
export async function checkKey(repository: Repository): Promise<void> {
  const { store } = repository;
  let newest: SegmentId | undefined;
  for (const id of await listHeads(store)) if (id.segment > (newest?.segment ?? "")) newest = id;
  // A segment is what one agent process wrote. Its head object names one of its manifests.
  const head = newest && (await store.get(headName(newest)));
  const entry = parseManifestName(head?.toString() ?? "");
  if (entry === undefined) return;
  try {
    await readObject(repository, entry.name);
  } catch (thrown) {
    // Damage or a downgrade must not prevent a new backup.
    const { code } = RheaError.from(thrown);
    if (code !== "CORRUPTION" && code !== "VERSION_UNSUPPORTED") throw thrown;
  }
}
