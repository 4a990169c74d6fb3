import assert from "node:assert/strict";
import { networkInterfaces } from "node:os";
import { closersPerTest } from "@rhea/testkit";
import { startHealthServer } from "./health-server.js";
import { createRuntimeMetrics } from "./metrics.js";

async function read(url: string): Promise<string> {
  const response = await fetch(url);
  return `${response.status} ${await response.text()}`;
}

describe("health server", () => {
  const closers = closersPerTest();

  it("answers on every loopback address when given 0.0.0.0", async () => {
    const { registry } = createRuntimeMetrics();
    const server = await startHealthServer({ address: "0.0.0.0:0", readinessProblem: () => undefined, registry });
    const hasIpv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === "::1"));
    closers.keep(server);
    for (const host of hasIpv6 ? ["127.0.0.1", "[::1]"] : ["127.0.0.1"])
      assert.equal(await read(`http://${host}${server.address.replace(/^.*:/, ":")}/livez`), "200 ok\n");
  });

  it("answers the probes with the reason and serves the metrics", async () => {
    const metrics = createRuntimeMetrics();
    metrics.leads("rhea-operator", true);
    metrics.requested({ verb: "get", method: "GET", status: 0, seconds: 1, host: "kube:443" });
    let problem: string | undefined = "the caches have no first list yet";
    const server = await startHealthServer({
      address: "127.0.0.1:0",
      readinessProblem: () => problem,
      registry: metrics.registry,
    });
    closers.keep(server);
    assert.equal(await read(`http://${server.address}/livez`), "200 ok\n");
    assert.equal(await read(`http://${server.address}/readyz`), "503 the caches have no first list yet\n");
    problem = undefined;
    assert.equal(await read(`http://${server.address}/readyz`), "200 ok\n");
    const text = await read(`http://${server.address}/metrics`);
    assert(text.includes('leader_election_master_status{name="rhea-operator"} 1'), text);
    assert(text.includes('rest_client_requests_total{code="<error>",method="GET",host="kube:443"} 1'), text);
  });
});
