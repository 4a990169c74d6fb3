/** Runs the chart's alerts under `promtool test rules`. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { render } from "../harness/helm.js";
import { areInstalled } from "../harness/process.js";
import { ALERT_CASES, type Input } from "./alert-cases.js";

/** Longer than any alert's `for`. */
const MINUTES = 70;

interface Rule {
  readonly alert: string;
  readonly annotations: { readonly summary: string };
}

/** Expects one alert or none. The alert must have every label that its summary prints. */
function promtoolTest({ alert, annotations }: Rule, input: Input, fires: boolean) {
  const printed = [...annotations.summary.matchAll(/\$labels\.(\w+)/g)].map(([, label = ""]) => `${label}!=""`);
  const expr = `count(ALERTS{${[`alertname="${alert}"`, 'alertstate="firing"', ...(fires ? printed : [])].join()}})`;
  return {
    name: JSON.stringify(input),
    interval: "1m",
    input_series: Object.entries(input).map(([series, value]) => {
      const values = typeof value === "number" ? `${value}+0` : value;
      return { series, values: values.includes("x") ? values : `${values}x${MINUTES}` };
    }),
    promql_expr_test: [{ expr, eval_time: `${MINUTES}m`, exp_samples: fires ? [{ labels: "{}", value: 1 }] : [] }],
  };
}

describe("the chart's alerts (needs helm and promtool)", () => {
  let rules: Rule[];
  const folder = folderPerTest();
  before(function () {
    if (!areInstalled("helm", "promtool")) this.skip();
    const object = render({ metrics: { prometheusRule: { enabled: true } } }).find(
      ({ kind }) => kind === "PrometheusRule",
    );
    rules = (object!.spec as { groups: { rules: Rule[] }[] }).groups.flatMap((group) => group.rules);
  });

  it("all have cases", () => {
    assert.deepEqual(rules.map(({ alert }) => alert).sort(), Object.keys(ALERT_CASES).sort());
  });

  it("take another threshold for short certificates", () => {
    const text = JSON.stringify(render({ metrics: { prometheusRule: { enabled: true, certificateExpiryHours: 6 } } }));
    assert.equal(text.match(/certificate_expiry[^<]*< 6 \* 3600/g)?.length, 2);
  });

  for (const [name, { firing, quiet }] of Object.entries(ALERT_CASES)) {
    it(`${name} fires only when it should`, () => {
      const rule = rules.find(({ alert }) => alert === name);
      assert.ok(rule);
      const tests = [...firing, ...quiet].map((input) => promtoolTest(rule, input, firing.includes(input)));
      writeFileSync(folder("rules.yaml"), JSON.stringify({ groups: [{ name, rules: [rule] }] }));
      writeFileSync(folder("tests.yaml"), JSON.stringify({ rule_files: ["rules.yaml"], tests }));
      const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", "tests.yaml"], {
        cwd: folder(),
        encoding: "utf8",
      });
      assert.equal(status, 0, stdout + stderr);
    });
  }
});
