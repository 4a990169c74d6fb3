/**
 * Keeps a long history cheap: summarizes finished chains, and packs the small files of a directory. No restore point
 * changes. It can be interrupted, and can run concurrently with readers and other agents.
 */
import { isRefusal, type ObjectInfo, type ObjectStore } from "../objects/object-store.js";
import { endOf, listChains, storeSummary } from "./catalog.js";
import { PACK_SIZE, chainOfData, commitName, packName, parseManifestName } from "./names.js";
import { encodePack, readPack } from "./packs.js";
import { mapConcurrently } from "./read-ahead.js";
import { undefinedIfUnreadable } from "./read-blocks.js";
import { WRITER_GRACE_MS, confirmedTime, type MaintenanceOptions } from "./retention.js";

/** By default ext4 has an inode for every 16 KiB, so larger files use up a volume's bytes first. */
const MAX_PACKED_BYTES = 32 << 10;

async function packGroup(store: ObjectStore, pack: string, group: readonly ObjectInfo[]): Promise<void> {
  const small = group.filter(({ bytes }) => bytes <= MAX_PACKED_BYTES);
  if (small.length === 0) return;
  const members = new Map<string, Buffer>();
  for (const { name } of small) {
    const stored = await store.get(name);
    if (stored === undefined) return; // another agent is packing or deleting the group
    members.set(name, stored);
  }
  // Only a whole group is packed, so that two agents write the same bytes.
  if (group.length === PACK_SIZE) await store.put(pack, await encodePack(pack, members));
  const packed = await readPack(store, pack).catch(undefinedIfUnreadable);
  await mapConcurrently(members, async ([name, stored]) => {
    if (packed?.get(name)?.equals(stored) === true) await store.delete(name);
  });
}

/** The loose objects under `prefix` by the name of their pack, without the last group of each segment. */
async function closedGroups(store: ObjectStore, prefix: string): Promise<Map<string, ObjectInfo[]>> {
  const groups = new Map<string, ObjectInfo[]>();
  const lastBySegment = new Map<string, string>();
  for await (const object of store.list(prefix)) {
    if ((parseManifestName(object.name) ?? chainOfData(object.name)) === undefined) continue;
    const pack = packName(object.name);
    groups.getOrInsert(pack, []).push(object);
    lastBySegment.set(pack.replace(/\d+\.pack$/, ""), pack);
  }
  for (const pack of lastBySegment.values()) groups.delete(pack);
  return groups;
}

async function packChain(store: ObjectStore, chain: string): Promise<void> {
  const manifests = await closedGroups(store, `manifests/${chain}/`);
  // A group's first marker stays, to reveal the loss of the group and of all later ones.
  const spare = new Set([...manifests.values()].flatMap((group) => group.slice(1).map(({ name }) => commitName(name))));
  const markers: string[] = [];
  for await (const { name } of store.list(`commits/${chain}/`)) if (spare.has(name)) markers.push(name);
  // Markers go first, because a volume that has run out of inodes needs one for the pack.
  await mapConcurrently(markers, (name) => store.delete(name));
  for (const [pack, group] of [...manifests, ...(await closedGroups(store, `data/${chain}/`))])
    await packGroup(store, pack, group);
}

/** A write-once destination stays as it is. */
function ignoreRefusal(thrown: unknown): void {
  if (!isRefusal(thrown)) throw thrown;
}

/** Other clusters' chains are summarized too, because a former cluster has no agent, and restores list all chains. */
export async function compactRepository(store: ObjectStore, options: MaintenanceOptions): Promise<void> {
  const chains = await listChains(store);
  const finishedMs = confirmedTime(chains, options) - WRITER_GRACE_MS;
  for (const chain of chains.filter(({ isStored }) => !isStored)) {
    if (store.usesInodes === true && chain.clusterId === options.clusterId && !chain.isOnce)
      await packChain(store, chain.name).catch(ignoreRefusal);
    if (endOf(chain) < finishedMs && chain.damage.length === 0 && !options.activeChains.includes(chain.name))
      await storeSummary(store, chain).catch(ignoreRefusal);
  }
}
