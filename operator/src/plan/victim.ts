import { soleInDomain } from "./isolation.js";
import type { Context, ClassifiedStore } from "./store-health.js";
import type { Host, PdStore } from "./observed.js";

/** A store that PD knows. */
export type RegisteredStore = ClassifiedStore & { readonly pd: PdStore };

/** Narrows to the stores that PD knows. */
export function isRegistered(store: ClassifiedStore): store is RegisteredStore {
  return store.pd !== undefined;
}

/**
 * Chooses the store that goes first when there are too many: not one that the isolation level needs; from the fullest domain, by each topology key in turn; then what does not run; does
 * not serve; is marked `removeFirst`; has the fewest regions; stands on a cordoned host; is the youngest. When a dead store came back after
 * a spare took over some of its regions, it is the fewest regions that decide which of the two goes, so that the least data moves.
 */
export function chooseVictim(
  members: readonly RegisteredStore[],
  { desired: { storePod }, view }: Context,
): RegisteredStore | undefined {
  const skews = skewsOf(members, storePod.topologyKeys);
  const needed =
    view === undefined
      ? []
      : soleInDomain(
          members.map(({ pd }) => pd),
          view.config,
        );
  const facts = members.map((store) => {
    const { record, pd, health } = store;
    return {
      store,
      order: [
        needed.includes(pd) ? 1 : 0,
        ...skews(record.host).map((skew) => -skew),
        record.process.kind === "running" ? 1 : 0,
        health.kind === "live" ? 1 : 0,
        record.removeFirst ? 0 : 1,
        pd.regionCount,
        record.host?.isCordoned === true ? 0 : 1,
        -record.ordinal,
      ],
    };
  });
  return facts.sort((a, b) => compareSortKeys(a.order, b.order))[0]?.store;
}

/** Says in words why this one. */
export function describeVictim({ record, pd, health }: RegisteredStore): string {
  if (health.kind !== "live") return `${record.name} is not serving`;
  const mark = record.removeFirst ? " is marked for removal first and" : "";
  return `${record.name}${mark} has ${pd.regionCount} regions`;
}

/**
 * Counts, for each topology key, the stores in the domain of a host. Where the domains of a key are even, or no label is known, it is 0: the
 * key has nothing to say.
 */
function skewsOf(
  stores: readonly ClassifiedStore[],
  topologyKeys: readonly string[],
): (host: Host | undefined) => readonly number[] {
  const counters = topologyKeys.map((key) => {
    const counts = new Map<string, number>();
    for (const { record } of stores) {
      const domain = domainOf(record.host, key);
      if (domain !== undefined) counts.set(domain, (counts.get(domain) ?? 0) + 1);
    }
    const least = Math.min(...counts.values());
    return { key, surplusOf: (domain: string) => (counts.get(domain) ?? least) - least };
  });
  return (host) =>
    counters.map(({ key, surplusOf }) => {
      const domain = domainOf(host, key);
      return domain === undefined ? 0 : surplusOf(domain);
    });
}

function domainOf(host: Host | undefined, key: string): string | undefined {
  return host?.labels[key];
}

/** Compares two orders of the same length: the first difference decides. */
export function compareSortKeys(a: readonly number[], b: readonly number[]): number {
  for (const [index, value] of a.entries()) {
    const difference = value - (b[index] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}
