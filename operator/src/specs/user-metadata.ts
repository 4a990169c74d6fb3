/** The user's labels and annotations on the objects of a cluster. */
import type { MetadataSpec } from "../api/index.js";
import type { ObjectMeta } from "../kube/index.js";

/**
 * Lists the keys that came from the RheaCluster, as `labels:KEY,annotations:KEY`, so that they can be removed again.
 */
export const USER_KEYS_ANNOTATION = "rheakv.io/user-keys";

const MAPS = ["labels", "annotations"] as const;

/** Combines two sets of labels and annotations. Those of `specific` win. */
export function mergeMetadata(common: MetadataSpec = {}, specific: MetadataSpec = {}): Required<MetadataSpec> {
  return {
    labels: { ...common.labels, ...specific.labels },
    annotations: { ...common.annotations, ...specific.annotations },
  };
}

/** Returns the labels and annotations whose keys `other` does not have. */
export function withoutKeysOf(metadata: MetadataSpec = {}, other: MetadataSpec = {}): Required<MetadataSpec> {
  const rest = (map: (typeof MAPS)[number]) =>
    Object.fromEntries(Object.entries(metadata[map] ?? {}).filter(([key]) => !Object.hasOwn(other[map] ?? {}, key)));
  return { labels: rest("labels"), annotations: rest("annotations") };
}

/** Whether two versions of an object got the same keys from the RheaCluster, whatever their values. */
export function hasSameUserKeys(one: ObjectMeta = {}, other: ObjectMeta = {}): boolean {
  return one.annotations?.[USER_KEYS_ANNOTATION] === other.annotations?.[USER_KEYS_ANNOTATION];
}

/**
 * Adds the user's metadata. The operator's own keys win.
 *
 * @param specFields the optional fields that the user has set, listed as `spec:FIELD` so that a removal is noticed
 */
export function withUserMetadata(
  own: ObjectMeta,
  user: MetadataSpec = {},
  specFields: readonly string[] = [],
): ObjectMeta {
  const keys = MAPS.flatMap((map) => Object.keys(user[map] ?? {}).map((key) => `${map}:${key}`));
  keys.push(...specFields.map((field) => `spec:${field}`));
  if (keys.length === 0) return own;
  return {
    ...own,
    labels: { ...user.labels, ...own.labels },
    annotations: { ...user.annotations, ...own.annotations, [USER_KEYS_ANNOTATION]: keys.sort().join(",") },
  };
}

/**
 * Returns the merge patch that sets the wanted keys and removes the user's former ones; undefined if nothing differs.
 *
 * @param earlier the version that lists the former keys, if a write has since replaced that list
 */
export function metadataPatch(wanted: ObjectMeta, live: ObjectMeta = {}, earlier = live): object | undefined {
  const former = [
    ...(earlier.annotations?.[USER_KEYS_ANNOTATION]?.split(",") ?? []),
    `annotations:${USER_KEYS_ANNOTATION}`,
  ];
  const changes = MAPS.flatMap((map) => {
    const [now = {}, next = {}] = [live[map], wanted[map]];
    const keys = [...Object.keys(now).filter((key) => former.includes(`${map}:${key}`)), ...Object.keys(next)];
    const changed = keys.filter((key) => now[key] !== next[key]).map((key) => [key, next[key] ?? null] as const);
    return changed.length === 0 ? [] : [[map, Object.fromEntries(changed)] as const];
  });
  return changes.length === 0 ? undefined : Object.fromEntries(changes);
}
