/** Random calls of the KV and Lease services, most of them valid. */
import type { Compare, RequestOp } from "@rhea/proto/etcd";
import type { SimRandom } from "@rhea/testkit";
import type { Ask, Plain, Request } from "./api.js";

const LEASES = [1n, 2n, 2n ** 62n + 1n, -5n];
const VALUES = ["", "a", "b", "ab", "\xff"];

interface Scene {
  readonly random: SimRandom;
  /** In order. */
  readonly keys: readonly string[];
  /** About the present one. */
  readonly revision: number;
  /** Of 100 calls. */
  readonly compactions: number;
}

/**
 * etcd crashes on a transaction that deletes "all keys from here" and then keeps the value of one, so a call does only
 * one of the two.
 */
type Draw = Scene & { readonly keepsValues: boolean };

const revisionIn = ({ random, revision }: Scene): number =>
  Math.max(1, revision + 1 - random.int(random.pick([4, 40])));
const sometimes = <T>({ random }: Scene, chance: number, value: T): T | undefined =>
  random.chance(chance) ? value : undefined;

function keysIn({ random, keys }: Scene, most: number, mayBeOpen = true): { key: string; rangeEnd?: string } {
  const at = random.int(keys.length);
  const key = keys[at] ?? "";
  if (random.chance(0.35)) return { key };
  if (mayBeOpen && random.chance(0.2) && keys.length - at <= most) return { key, rangeEnd: "\0" };
  return { key, rangeEnd: keys[at - 1 + random.int(most)] ?? `${key}\xff` };
}

function range(draw: Draw): Request<"Range"> {
  const { random, keys } = draw;
  const bound = () => sometimes(draw, 0.08, revisionIn(draw));
  return {
    ...keysIn(draw, keys.length),
    limit: sometimes(draw, 0.6, random.pick([-1, 1, 2, 3, keys.length >> 1])),
    revision: sometimes(draw, 0.4, revisionIn(draw)),
    sortOrder: sometimes(draw, 0.4, random.int(3)),
    sortTarget: sometimes(draw, 0.4, random.int(5)),
    keysOnly: random.chance(0.2),
    countOnly: random.chance(0.15),
    minModRevision: bound(),
    maxModRevision: bound(),
    minCreateRevision: bound(),
    maxCreateRevision: bound(),
  };
}

function put(draw: Draw): Request<"Put"> {
  const { random, keys, keepsValues } = draw;
  const [ignoreValue, ignoreLease] = [keepsValues && random.chance(0.2), keepsValues && random.chance(0.2)];
  const value = ignoreValue ? "" : random.pick(VALUES);
  const lease = ignoreLease ? 0n : sometimes(draw, 0.25, random.pick(LEASES));
  return { key: random.pick(keys), value, lease, ignoreValue, ignoreLease, prevKv: random.chance(0.5) };
}

function deletion(draw: Draw): Request<"DeleteRange"> {
  const most = draw.random.chance(0.05) ? draw.keys.length >> 1 : 4;
  return { ...keysIn(draw, most, !draw.keepsValues), prevKv: draw.random.chance(0.5) };
}

function compare(draw: Draw): Plain<Compare> {
  const { random } = draw;
  const target = random.int(5);
  const revision = sometimes(draw, 0.7, revisionIn(draw));
  const against = [
    { version: random.int(3) },
    { createRevision: revision },
    { modRevision: revision },
    { value: random.pick(VALUES) },
    { lease: sometimes(draw, 0.5, random.pick(LEASES)) },
  ];
  return { ...keysIn(draw, random.pick([3, draw.keys.length])), target, result: random.int(4), ...against[target] };
}

function transaction(draw: Draw, depth: number): Request<"Txn"> {
  const { random } = draw;
  const operation = (): Plain<RequestOp> => {
    const kind = random.int(depth > 0 ? 8 : 6);
    if (kind < 2) return { requestRange: range(draw) };
    if (kind < 5) return { requestPut: put(draw) };
    return kind === 5 ? { requestDeleteRange: deletion(draw) } : { requestTxn: transaction(draw, depth - 1) };
  };
  const some = <T>(bound: number, make: () => T): T[] => Array.from({ length: random.int(bound) }, make);
  return { compare: some(3, () => compare(draw)), success: some(4, operation), failure: some(4, operation) };
}

export function randomAsk(scene: Scene): Ask {
  const { random } = scene;
  const draw = { ...scene, keepsValues: random.chance(0.5) };
  if (random.int(100) < scene.compactions)
    return ["Compact", { revision: revisionIn(draw), physical: random.chance(0.5) }];
  const kind = random.int(100);
  if (kind < 28) return ["Range", range(draw)];
  if (kind < 50) return ["Put", put(draw)];
  if (kind < 56) return ["DeleteRange", deletion(draw)];
  if (kind < 90) return ["Txn", transaction(draw, 2)];
  const id = random.pick(LEASES);
  return kind < 98 ? ["LeaseGrant", { id, ttl: 1_000_000 }] : ["LeaseRevoke", { id }];
}
