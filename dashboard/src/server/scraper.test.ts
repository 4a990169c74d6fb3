import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { Store, TenantLoad } from "@rhea/client";
import { folderPerTest } from "@rhea/testkit";
import { Scraper } from "./scraper.js";

describe("the scraper", () => {
  const at = folderPerTest();

  it("reaches a pod's status port through a tunnel, and names a store that it cannot reach", async () => {
    const server = createServer((_, response) => response.end());
    const loads = ["keyspace", "user"].map((kind) => ({ kind, name: "a", memoryBytes: kind.length }) as TenantLoad);
    const admin = { tenantLoads: () => Promise.resolve(loads) };
    await once(server.listen(at("up:7411")), "listening");
    const scraper = new Scraper((address) => `unix:${at(address)}`);
    const stores = ["up", "down"].map(
      (name) => ({ name, address: `${name}:7410`, statusAddress: "0.0.0.0:7411" }) as Store,
    );
    const { keyspaces } = await scraper.scrape(admin, stores, 1_000).finally(() => server.close());
    assert.equal(keyspaces.get("a")?.memoryBytes, "keyspace".length);
    assert.match(scraper.error ?? "", /^No metrics from down at down:7411/);
  });
});
