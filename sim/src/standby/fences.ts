/** Tells from the regions' applied state whether a site takes writes, whatever its agent reports. */
import { isInRange } from "@rhea/common";
import { keyspaceRange } from "@rhea/proto";
import { KEYSPACE, type Site } from "./sites.js";

const PROBED_KEYS = ["", "k03", "k07", "k11", "k15", "k19", "z", keyspaceRange(KEYSPACE).start];

export class Fences {
  readonly #site: Site;
  /** For each key, the newest state that any replica has had. A replica that lags cannot commit a write. */
  readonly #newest = PROBED_KEYS.map((key) => ({ key, version: 0, appliedIndex: 0, isFenced: true }));

  constructor(site: Site) {
    this.#site = site;
  }

  /** Returns a key whose region is not fenced. Call it often, because a store that is down shows nothing. */
  findOpenKey(): string | undefined {
    for (const { engine } of this.#site.stores()) {
      for (const { descriptor, appliedIndex, isFenced, state } of engine?.internals() ?? []) {
        if (state !== "live") continue;
        const { version } = descriptor.epoch;
        for (const known of this.#newest) {
          const isNewer = (version - known.version || appliedIndex - known.appliedIndex) > 0;
          if (isNewer && isInRange(known.key, descriptor.start, descriptor.end))
            Object.assign(known, { version, appliedIndex, isFenced });
        }
      }
    }
    return this.#newest.find(({ isFenced }) => !isFenced)?.key;
  }
}
