import assert from "node:assert/strict";
import type { Admin } from "@rhea/client";
import { readPdView } from "./pd-view.js";

describe("view of PD", () => {
  it("has all regions, also those beyond one answer of PD", async () => {
    const total = 25_000;
    const keyOf = (i: number) => Buffer.from(i === 0 || i === total ? "" : String(i).padStart(5, "0"));
    const admin: Partial<Admin> = {
      clusterInfo: () =>
        Promise.resolve({
          clusterId: 1,
          bootstrapped: true,
          bootstrappedAt: 0,
          awaitsStores: false,
          user: null,
          featureLevel: 12,
          members: [],
          config: null,
          loss: null,
          hostClusterId: 0,
          restore: null,
          restoredFrom: "",
          primaryCheck: 0,
          restoreEpochs: [],
          version: "",
        }),
      stores: () => Promise.resolve([]),
      operations: () => Promise.resolve([]),
      regions: ({ startKey, limit = 0 } = {}) => {
        assert.ok(limit * 8_400 < 16 << 20, "with the longest keys this page would not fit into a message");
        const first = Number(startKey ?? 0);
        const count = Math.min(limit, total - first);
        const routes = Array.from({ length: count }, (_, i) => ({
          region: {
            regionId: first + i + 1,
            startKey: keyOf(first + i),
            endKey: keyOf(first + i + 1),
            epoch: null,
            peers: [],
          },
          leader: null,
        }));
        return Promise.resolve({ routes, stores: [], health: [] });
      },
    };
    const { regions } = await readPdView(admin as Admin, 100);
    assert.equal(new Set(regions.map(({ regionId }) => regionId)).size, total);
  });

  it("is partial while a bootstrapped PD knows no region", async () => {
    for (const bootstrapped of [true, false]) {
      const admin = {
        clusterInfo: () => Promise.resolve({ bootstrapped, members: [] }),
        stores: () => Promise.resolve([]),
        operations: () => Promise.resolve([]),
        regions: () => Promise.resolve({ routes: [], health: [] }),
      };
      assert.equal((await readPdView(admin as unknown as Admin, 100)).isPartial === true, bootstrapped);
    }
  });

  it("does not count a region twice that has grown between two answers", async () => {
    const route = (id: number, start: number, end?: number) => {
      const [startKey, endKey] = [start, end].map((n) => Buffer.from(n ? String(n).padStart(5, "0") : ""));
      return { region: { regionId: id, startKey, endKey, epoch: null, peers: [] }, leader: null };
    };
    const pages = [Array.from({ length: 1_000 }, (_, i) => route(i + 1, i, i + 1)), [route(999, 998)]];
    const admin = {
      clusterInfo: () => Promise.resolve({ bootstrapped: true, bootstrappedAt: 0, members: [] }),
      stores: () => Promise.resolve([]),
      operations: () => Promise.resolve([]),
      regions: () => Promise.resolve({ routes: pages.shift(), health: [] }),
    };
    assert.equal((await readPdView(admin as unknown as Admin, 100)).regions.length, 999);
  });
});
