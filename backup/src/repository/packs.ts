/**
 * A pack holds the small objects among `PACK_SIZE` consecutive manifests or data objects, as they were stored, so that
 * a directory needs fewer inodes. It is a line of JSON with their names and sizes, followed by their bytes.
 */
import { objectCodec } from "../objects/object-codec.js";
import type { ObjectStore } from "../objects/object-store.js";
import { packName } from "./names.js";

type Pack = ReadonlyMap<string, Buffer>;

/** Readers go through manifests and data in order, so they need at most two packs of each at a time. */
const CACHED_PACKS = 4;
const caches = new WeakMap<ObjectStore, Map<string, Promise<Pack | undefined>>>();

/** The members are already compressed and encrypted, so the pack only gets a checksum. */
export function encodePack(name: string, members: Pack): Promise<Buffer> {
  const index = JSON.stringify(Array.from(members, ([member, { length }]) => [member, length]));
  return objectCodec().encode(name, Buffer.concat([Buffer.from(`${index}\n`), ...members.values()]));
}

/** Undefined if there is no such pack. Throws CORRUPTION. */
export async function readPack(store: ObjectStore, name: string): Promise<Pack | undefined> {
  caches.get(store)?.delete(name);
  const stored = await store.get(name);
  if (stored === undefined) return undefined;
  const content = await objectCodec().decode(name, stored);
  let offset = content.indexOf("\n") + 1;
  const index = JSON.parse(content.toString("utf8", 0, offset)) as [name: string, bytes: number][];
  return new Map(index.map(([member, bytes]) => [member, content.subarray(offset, (offset += bytes))]));
}

/** Gets a manifest or data object, whether or not it is packed. A pack is stored before its members are deleted. */
export async function getStored(store: ObjectStore, name: string): Promise<Buffer | undefined> {
  const loose = await store.get(name);
  if (loose !== undefined) return loose;
  const cache = caches.getOrInsert(store, new Map<string, Promise<Pack | undefined>>());
  const pack = packName(name);
  const earlier = cache.get(pack);
  // An earlier read that failed or found nothing is repeated.
  const cached = earlier && (await earlier.catch(() => undefined));
  if (cached !== undefined) return cached.get(name);
  const reading = readPack(store, pack);
  cache.set(pack, reading);
  for (const oldest of [...cache.keys()].slice(0, -CACHED_PACKS)) cache.delete(oldest);
  return (await reading)?.get(name);
}
