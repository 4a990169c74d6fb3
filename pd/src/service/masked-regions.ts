/**
 * The region map as a caller may see it. For a user, no answer depends on where a key lies between two of its grants,
 * or the user could search for a hidden boundary.
 */
import { intersection, overlaps, prefixRange, toLatin1, type Caller } from "@rhea/common";
import { RouteMask } from "@rhea/proto";
import type { ClusterView, RegionView } from "../cluster/index.js";
import type { Coordinator } from "./coordinator.js";

type Lookups = Pick<ClusterView["regions"], "get" | "find" | "scan">;

export function regionsFor(coordinator: Coordinator, caller: Caller | undefined): Lookups {
  const { regions, settings } = coordinator.cluster;
  if (caller?.role !== "client") return regions;
  const grants = settings.users.find(({ name }) => name === caller.name)?.grants ?? [];
  return maskRegions(regions, new RouteMask(grants.map(({ prefix }) => prefixRange(toLatin1(Buffer.from(prefix))))));
}

/** Only `find` returns placeholders. */
export function maskRegions(regions: Lookups, mask: RouteMask): Lookups {
  const narrow = (region: RegionView | undefined): RegionView | undefined => {
    const range = region && mask.narrow({ start: region.startKey, end: region.endKey });
    return region && range && { ...region, startKey: range.start, endKey: range.end };
  };
  return {
    get: (regionId) => narrow(regions.get(regionId)),
    find(key) {
      const gap = mask.gapAt(key);
      const region = regions.find(gap?.start ?? key);
      const shown = narrow(region);
      if (region === undefined || gap === undefined) return shown;
      if (shown !== undefined && overlaps({ start: shown.startKey, end: shown.endKey }, gap)) return shown;
      const { regionId, epoch } = mask.placeholder(gap);
      return { ...region, regionId, ...epoch, startKey: gap.start, endKey: gap.end };
    },
    scan(startKey, endKey, limit) {
      const wanted = { start: startKey, end: endKey };
      const found = new Set<RegionView>();
      for (const span of mask.spans.filter((one) => overlaps(one, wanted))) {
        const { start, end } = intersection(span, wanted);
        for (const region of regions.scan(start, end, limit)) found.add(region);
        if (found.size >= limit) break;
      }
      return [...found].slice(0, limit).flatMap((region) => narrow(region) ?? []);
    },
  };
}
