import assert from "node:assert/strict";
import { Durations } from "@rhea/common";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { VirtualStores } from "../testing/virtual-stores.js";
import { createStoreMetrics } from "./metrics.js";

describe("a store's admission metrics", () => {
  it("name a declared user, and count other tenants only in the totals", async () => {
    const stores = new VirtualStores();
    await stores.start(1);
    const engine = stores.engine(1);
    const ada = engine.admission.tenant("user", "ada");
    const tenants = [ada, engine.admission.tenant("keyspace", "made-up")];
    const isRejected = () => tenants.filter((tenant) => !tenant.shedder.admitsQueued(-60_000)).length > 0;
    await stores.time.until("each has had a call rejected", isRejected);
    for (const tenant of tenants) tenant.memory.reserve(100);
    ada.charge(250);
    tenants.push(engine.admission.tenant("user", "system/anonymous"));

    const store = { engine, dataDirectory: "/kv", usedSize: () => 0, users: { tenants: [ada] } };
    const processStats = { refusals: new Map(), loopLag: new Durations(), cpuSeconds: () => 0, residentBytes: () => 0 };
    const text = await createStoreMetrics(store, createVirtualEnv(), 0, processStats)();
    for (const line of [
      'admission_rejected_total{kind="keyspace"} 1',
      "admission_memory_bytes 200",
      'tenant_weight{kind="user",tenant="system/anonymous"} 1',
      'tenant_rejected_total{kind="user",tenant="ada"} 1',
      'tenant_memory_bytes{kind="user",tenant="ada"} 100',
      'tenant_busy_seconds_total{kind="user",tenant="ada"} 0.25',
    ])
      assert.ok(text.includes(`\nrhea_store_${line}\n`), line);
    assert.doesNotMatch(text, /made-up/);
  });
});
