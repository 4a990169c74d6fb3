import assert from "node:assert/strict";
import { coversRange, isInRange, prefixEnd } from "@rhea/common";
import { PeerRole, RouteMask, isPlaceholder } from "@rhea/proto";
import * as fc from "fast-check";
import { RegionMap } from "../cluster/region-map.js";
import { maskRegions } from "./masked-regions.js";

const text = (maxLength: number) => fc.string({ unit: fc.constantFrom("a", "b", "c", "d"), minLength: 1, maxLength });
const cluster = fc.record({ bounds: fc.uniqueArray(text(3)), prefixes: fc.array(text(2), { maxLength: 3 }) });

function setUp(bounds: readonly string[], prefixes: readonly string[]) {
  const regions = new RegionMap();
  const keys = ["", ...bounds.toSorted()];
  for (const [at, startKey] of keys.entries()) {
    const peers = [{ peerId: at + 1, storeId: at + 1, role: PeerRole.VOTER }];
    regions.put({ regionId: at + 1, startKey, endKey: keys[at + 1] ?? "", confVer: 1, version: 1, peers });
  }
  const granted = prefixes.map((start) => ({ start, end: prefixEnd(start) ?? "" }));
  const isGranted = (key: string) => prefixes.some((prefix) => key.startsWith(prefix));
  const isKnown = (key: string) => isGranted(key) || ["", "\0\0", ...granted.map(({ end }) => end)].includes(key);
  return { regions, shown: maskRegions(regions, new RouteMask(granted)), isGranted, isKnown };
}

describe("the regions that a user is shown", () => {
  it("name no key outside its grants, and are never wider than they are", async () => {
    await fc.assert(
      fc.property(cluster, text(3), ({ bounds, prefixes }, key) => {
        const { regions, shown, isKnown } = setUp(bounds, prefixes);
        const byId = regions.scan("", "", 100).flatMap(({ regionId }) => shown.get(regionId) ?? []);
        assert.deepEqual(shown.scan("", "", 100), byId);
        for (const { regionId, startKey, endKey } of [shown.find(key)!, ...shown.scan(key, "", 2), ...byId]) {
          assert.ok(isKnown(startKey) && isKnown(endKey), `${startKey} to ${endKey}`);
          const real = regions.get(regionId);
          if (real === undefined) assert.ok(isPlaceholder(regionId));
          else assert.ok(coversRange({ start: real.startKey, end: real.endKey }, startKey, endKey));
        }
      }),
    );
  });

  it("give every key a route, which is the real one for granted keys and for idempotency claims", async () => {
    await fc.assert(
      fc.property(cluster, fc.oneof(text(3), fc.constant("\0")), ({ bounds, prefixes }, key) => {
        const { regions, shown, isGranted } = setUp(bounds, prefixes);
        const route = shown.find(key)!;
        assert.ok(isInRange(key, route.startKey, route.endKey));
        if (isGranted(key) || key === "\0") assert.equal(route.regionId, regions.find(key)?.regionId);
      }),
    );
  });

  it("are the same for all keys of a route, so that lookups reveal no boundary", async () => {
    await fc.assert(
      fc.property(cluster, text(3), ({ bounds, prefixes }, key) => {
        const { shown } = setUp(bounds, prefixes);
        const route = shown.find(key)!;
        assert.deepEqual(shown.find(route.startKey), route);
      }),
    );
  });
});
