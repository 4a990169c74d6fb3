/**
 * No key has two serving owners: once a region has answered a linearizable read of a key, no other region of an earlier
 * version answers a later one. Versions of different regions are comparable here, because a split or merge gives a
 * key's new owner a higher version than its old one.
 */
import { InvariantError, isInRange } from "@rhea/common";
import { ReadKind } from "@rhea/proto";
import type { SimCluster } from "../world/sim-cluster.js";

interface Owner {
  readonly regionId: number;
  readonly version: number;
}

export class OwnershipChecker {
  readonly #cluster: SimCluster;
  /** By key: the latest that has answered. */
  readonly #latest = new Map<string, Owner>();

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  /**
   * Reads the key directly from every replica whose range contains it. Clients would miss a stale owner, because they
   * soon learn the new route. A refused read is no violation.
   */
  probe(key: string): void {
    // Only reads that ended before this one began constrain it.
    const before = this.#latest.get(key);
    for (const { node, engine } of this.#cluster.stores()) {
      for (const region of engine?.regions() ?? []) {
        const { regionId, start, end, epoch } = region.descriptor;
        if (region.state !== "live" || !isInRange(key, start, end)) continue;
        const check = (): void => {
          if (epoch.version > (this.#latest.get(key)?.version ?? 0)) this.#latest.set(key, { regionId, ...epoch });
          if (before === undefined || before.regionId === regionId) return;
          if (before.version <= region.descriptor.epoch.version) return;
          const both = `region ${regionId} on ${node} serves it after region ${before.regionId} of version ${before.version} did`;
          this.#cluster.onViolation(new InvariantError(`key ${key} has two owners: ${both}`));
        };
        region.read({ kind: ReadKind.READ_GET, key: Buffer.from(key) }).then(check, () => undefined);
      }
    }
  }
}
