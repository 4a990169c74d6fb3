/** The operator's NetworkPolicy, as the real Helm renders it. */
import assert from "node:assert/strict";
import { cpSync, readFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { CHART, render } from "../harness/helm.js";
import { inClone } from "../harness/page.js";
import { areInstalled } from "../harness/process.js";

type Rule = { to?: object[]; ports: { port: number }[] };

function policyOf(egress?: object, values: object = {}, chart = CHART) {
  const policy = render({ networkPolicy: { egress }, ...values }, chart).find(({ kind }) => kind === "NetworkPolicy");
  return policy?.spec as { policyTypes: string[]; egress?: Rule[] };
}

describe("the chart's NetworkPolicy (needs helm)", function () {
  this.timeout(60_000);
  const folder = folderPerTest();
  before(function () {
    if (!areInstalled("helm")) this.skip();
  });

  it("leaves egress alone by default", () => {
    const { policyTypes, egress } = policyOf();
    assert.deepEqual([policyTypes, egress], [["Ingress"], undefined]);
  });

  it("allows the operator's ports in the guide's table, also with the values of an older release", () => {
    const guide = readFileSync(inClone("docs/operating/network.md"), "utf8").split("\n");
    const rows = guide.filter((line) => line.startsWith("| Operator"));
    const listed = rows.flatMap((row) => row.split("|")[3]?.match(/\d+/g) ?? []).map(Number);
    // helm upgrade --reuse-values ignores the new chart's defaults.
    cpSync(CHART, folder(), { recursive: true });
    cpSync(inClone("e2e/chart/values-0.1.0.yaml"), folder("values.yaml"));
    for (const chart of [CHART, folder()]) {
      const { policyTypes, egress = [] } = policyOf({ enabled: true }, {}, chart);
      assert.deepEqual(policyTypes, ["Ingress", "Egress"]);
      const allowed = egress.flatMap(({ ports }) => ports.map(({ port }) => port));
      assert.deepEqual(new Set(allowed), new Set([...listed, 15008, 4143]));
    }
  });

  it("narrows the API server and the namespaces, and adds rules", () => {
    const rule = { ports: [{ port: 15012 }] };
    const values = { enabled: true, apiServerCIDRs: ["fd00::1/128"], apiServerPorts: [7443], extraRules: [rule] };
    const [, apiServer, clusters, extra] = policyOf(values, { watchNamespaces: ["a", "123"] }).egress ?? [];
    assert.deepEqual(apiServer, {
      to: [{ ipBlock: { cidr: "fd00::1/128" } }],
      ports: [{ protocol: "TCP", port: 7443 }],
    });
    assert.match(JSON.stringify(clusters?.to), /"values":\["a","123"\]/);
    assert.deepEqual(extra, rule);
  });

  it("refuses rules that would have no effect, and an address without a prefix length", () => {
    assert.throws(() => policyOf({ apiServerPorts: [1] }), /need networkPolicy.egress.enabled/);
    assert.throws(
      () => render({ networkPolicy: { enabled: false, egress: { enabled: true } } }),
      /needs networkPolicy/,
    );
    assert.throws(() => policyOf({ enabled: true, apiServerCIDRs: ["10.0.0.1"] }), /apiServerCIDRs/);
  });
});
