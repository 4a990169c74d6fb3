import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { closersPerTest, folderPerTest } from "@rhea/testkit";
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

  const folder = folderPerTest();
  it("serves the tenants' metrics only for the token that is in the file now", async () => {
    const server = await startHealthServer({
      address: "127.0.0.1:0",
      readinessProblem: () => undefined,
      registry: { contentType: createRuntimeMetrics().registry.contentType, metrics: () => Promise.resolve("open\n") },
      tenants: { tokenFile: folder("token"), metrics: () => Promise.resolve("tenants\n") },
    });
    closers.keep(server);
    const url = `http://${server.address}/metrics`;
    const readWith = async (token: string) => {
      const response = await fetch(url, { headers: { authorization: `Bearer ${token}` } });
      return response.ok ? response.text() : response.status;
    };
    writeFileSync(folder("token"), "first\n");
    assert.deepEqual(await Promise.all([readWith("first"), readWith(""), read(url)]), [
      "open\ntenants\n",
      "open\n",
      "200 open\n",
    ]);
    writeFileSync(folder("token"), "second");
    assert.deepEqual([await readWith("first"), await readWith("second")], [401, "open\ntenants\n"]);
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
