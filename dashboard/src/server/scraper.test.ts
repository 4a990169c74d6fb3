import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { Store } from "@rhea/client";
import { folderPerTest } from "@rhea/testkit";
import { Scraper } from "./scraper.js";

describe("the scraper", () => {
  const at = folderPerTest();

  it("reaches a pod's status port through a tunnel, and names a store that it cannot reach", async () => {
    const server = createServer((_, response) =>
      response.end('rhea_store_tenant_memory_bytes{kind="keyspace",tenant="a"} 5\n'),
    );
    await once(server.listen(at("up:7411")), "listening");
    const scraper = new Scraper((address) => `unix:${at(address)}`);
    const stores = ["up", "down"].map(
      (name) => ({ name, address: `${name}:7410`, statusAddress: "0.0.0.0:7411" }) as Store,
    );
    const { keyspaces } = await scraper.scrape(stores, 1_000).finally(() => server.close());
    assert.equal(keyspaces.get("a")?.memoryBytes, 5);
    assert.match(scraper.error ?? "", /^No metrics from down at down:7411/);
  });
});
