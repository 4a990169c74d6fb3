import assert from "node:assert/strict";
import { KvMethods, StoreRoutesRequest } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import { listRoutes } from "./routes.js";
import type { ServedEngine } from "./served-engine.js";

describe("a store's list of routes", () => {
  it("comes in pages that fit a message, however long the keys are @slow", () => {
    const keyOf = (i: number) => String(i).padStart(4_096, "0");
    const regions = Array.from({ length: 3_000 }, (_, i) => ({
      state: "live",
      descriptor: { regionId: i + 1, start: keyOf(i), end: keyOf(i + 1), epoch: { confVer: 1, version: 1 }, peers: [] },
    }));
    const engine = { regions: () => regions, internal: () => undefined, host: { waitingGroups: () => [] } };
    const options = { clusterId: 1, storeId: 1 } as StoreEngineOptions;
    const listed: number[] = [];
    let request = StoreRoutesRequest.decode(new Uint8Array());
    for (let hasMore = true; hasMore;) {
      const bytes = KvMethods.Routes.encodeResponse(listRoutes(engine as unknown as ServedEngine, options, request));
      assert(bytes.length < 9 << 20, `${bytes.length} bytes`);
      const { routes, more } = KvMethods.Routes.decodeResponse(bytes);
      listed.push(...routes.map(({ region }) => region?.regionId ?? 0));
      request = { ...request, startKey: routes.at(-1)?.region?.endKey ?? request.startKey };
      hasMore = more;
    }
    assert.deepEqual(
      listed,
      regions.map(({ descriptor }) => descriptor.regionId),
    );
  });
});
