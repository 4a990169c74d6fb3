/** The opaque version of a key's value. */

/** `revision`: the region's revision that wrote the value. Another cluster may count the same revisions again. */
export function encodeVersion(clusterId: number, revision: number): string {
  return `v${clusterId.toString(36)}-${revision.toString(36)}`;
}
