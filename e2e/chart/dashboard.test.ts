/** Runs the dashboard's queries on a real Prometheus that scrapes a cluster under etcd and HTTP traffic. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { startStatusServer } from "@rhea/rpc";
import { pickPort } from "@rhea/operator/env-node";
import { createPlatformMetrics } from "@rhea/operator/kubernetes";
import { Registry } from "prom-client";
import { Connection } from "../harness/etcd-connection.js";
import { launchGateway } from "../harness/gateway.js";
import { CHART } from "../harness/helm.js";
import { KeyspaceCluster } from "../harness/keyspace-cluster.js";
import { areInstalled, until } from "../harness/process.js";

const VARIABLES: Readonly<Record<string, string>> = {
  $namespace: "kv",
  $cluster: "demo",
  $store: ".*",
  $__rate_interval: "1m",
};
/** Panels on which the load must show as more than zero. */
const LOADED = /^(Operations|Errors|Keyspace index|Busiest|Gateway (requests|busy|memory))|latency/i;

const { panels, templating } = JSON.parse(readFileSync(join(CHART, "files/dashboard.json"), "utf8")) as {
  panels: { title: string; targets?: { expr: string }[] }[];
  templating: { list: { name: string; type: string; query: string }[] };
};
const QUERIES = [
  ...panels.flatMap(({ title, targets = [] }) => targets.map(({ expr }) => ({ title, expr }))),
  ...templating.list
    .filter(({ type }) => type === "query")
    .map(({ name, query }) => ({
      title: name,
      expr: query.replace(/^label_values\((.+), (\w+)\)$/, "count by ($2) ($1)"),
    })),
];

/** The operator needs a Kubernetes, so its own gauges are served from here, with a fixed status. */
function serveOperatorGauges() {
  const registry = new Registry();
  const metrics = createPlatformMetrics(registry);
  const identity = { namespace: "kv", name: "demo" };
  metrics.record(identity, 3, { regions: { total: 1, underReplicated: 0, noQuorum: 0 } }, undefined, 0);
  metrics.recordColocation(identity, { node: [], zone: [], pd: { node: [], zone: [] } });
  const page = async () => ({ status: 200, contentType: registry.contentType, body: await registry.metrics() });
  return startStatusServer({ address: "127.0.0.1:0", routes: { "/metrics": page } });
}

async function startPrometheus(folder: string, targets: readonly object[]) {
  const [file, address] = [join(folder, "prometheus.yaml"), `127.0.0.1:${await pickPort([], new Set())}`];
  writeFileSync(
    file,
    JSON.stringify({ scrape_configs: [{ job_name: "rhea", scrape_interval: "1s", static_configs: targets }] }),
  );
  const flags = [
    `--config.file=${file}`,
    `--storage.tsdb.path=${join(folder, "tsdb")}`,
    `--web.listen-address=${address}`,
    "--log.level=error",
  ];
  const child = spawn("prometheus", flags, { stdio: ["ignore", "ignore", "inherit"] });
  const ended = once(child, "close");
  return {
    isReady: () =>
      fetch(`http://${address}/-/ready`).then(
        ({ ok }) => ok,
        () => false,
      ),
    async values(expr: string): Promise<number[]> {
      const query = expr.replace(/\$\w+/g, (name) => VARIABLES[name] ?? assert.fail(`unknown variable ${name}`));
      const response = await fetch(`http://${address}/api/v1/query?query=${encodeURIComponent(query)}`);
      if (!response.ok) assert.fail(`${query}: ${await response.text()}`);
      const { data } = (await response.json()) as { data: { result: { value: [number, string] }[] } };
      return data.result.map(({ value }) => Number(value[1]));
    },
    async close(): Promise<void> {
      child.kill("SIGKILL");
      await ended;
    },
  };
}

describe("the chart's dashboard (needs prometheus) @long", function () {
  this.timeout(120_000);
  const opened: { close(): unknown }[] = [];
  function closeLater<T extends { close(): unknown }>(resource: T): T {
    opened.unshift(resource);
    return resource;
  }
  after(async () => {
    for (const resource of opened) await resource.close();
  });

  it("has data for every query", async function () {
    if (!areInstalled("prometheus")) this.skip();
    const cluster = closeLater(new KeyspaceCluster());
    await cluster.open(3);
    const operator = closeLater(await serveOperatorGauges());
    const pods = [...cluster.pids.keys()].map((pod) => ({
      targets: [cluster.statusAddressOf(pod)],
      labels: { namespace: "kv", rheakv_io_cluster: "demo", pod },
    }));
    const gateway = await launchGateway(cluster.pdAddresses.join());
    closeLater({ close: () => gateway.stop("SIGKILL") });
    const [, gatewayStatus = ""] = await gateway.says(/status (\S+)\n/, 60_000);
    const gatewayLabels = {
      namespace: "kv",
      rheakv_io_cluster: "demo",
      pod: "gateway-0",
      app_kubernetes_io_component: "gateway",
    };
    const prometheus = closeLater(
      await startPrometheus(cluster.folder, [
        ...pods,
        { targets: [gatewayStatus], labels: gatewayLabels },
        { targets: [operator.address] },
      ]),
    );
    await cluster.create("tenant");
    const etcd = closeLater(new Connection(cluster.endpointOf("store-0"), "tenant"));
    await until("Prometheus is ready", prometheus.isReady);

    assert.ok(QUERIES.length > 40);
    for (const { title, expr } of QUERIES) {
      await until(`"${title}" has data: ${expr}`, async () => {
        await Promise.all(["a", "b", "c"].flatMap((key) => [etcd.put(key, Buffer.from("v")), etcd.get(key)]));
        if (title.startsWith("Gateway")) await (await fetch(`${gateway.url}/v1/kv/a`)).text();
        await assert.rejects(etcd.send("LeaseRevoke", { id: 1n }), /lease/);
        return (await prometheus.values(expr)).some(
          (value) => Number.isFinite(value) && (value > 0 || !LOADED.test(title)),
        );
      });
    }
  });
});
