import assert from "node:assert/strict";
import type { Admin } from "@rhea/client";
import { silentLogger } from "@rhea/common";
import { RESOURCES } from "../../../kube/index.js";
import type { PdTarget } from "../deps.js";
import { Connections } from "./connections.js";
import { KeyspaceFixture } from "./testing/keyspace-fixture.js";

describe("the connection to a cluster's keyspaces", () => {
  it("reaches a store at its pod's address and its own port, anew when it has moved, and not while none is ready", async () => {
    const { api } = await new KeyspaceFixture().start();
    const told: string[] = [];
    const connectPd = ({ dial }: PdTarget) => {
      told.push(dial("demo-store-0.demo-stores.ns.svc:7410"));
      return { close: () => told.push("closed") } as unknown as Admin;
    };
    const clock = { monotonicMs: () => 0, wallMs: () => 0 };
    const connections = new Connections({ caches: api.caches, clock, connectPd, logger: silentLogger });
    const at = (podIP: string) => ({ podIP });
    for (const status of [at("10.0.0.1"), at("10.0.0.1"), at("10.0.0.2"), { ...at("10.0.0.3"), conditions: [] }]) {
      api.edit(RESOURCES.pods, "demo-store-0", { status });
      connections.to(api.objects());
    }
    assert.deepEqual(told, ["10.0.0.1:7410", "closed", "10.0.0.2:7410"]);
  });
});
