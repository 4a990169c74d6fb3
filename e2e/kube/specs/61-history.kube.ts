/** A team with only the role `edit` in its namespace follows the guide to undoing a mistake. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { folderPerSuite } from "@rhea/testkit";
import { followHistoryGuide } from "../../docs/history-story.js";
import { PLUGIN, mustRun, runProgram, until, useLane, writeKubeconfig } from "../harness/index.js";

/** Other specs' namespaces must not match. */
const LABELS = { "example.com/rhea": randomBytes(4).toString("hex") };

describe("a team that undoes its mistakes", () => {
  const platform = useLane({ operator: true });
  const team = useLane({ labels: LABELS });
  const folder = folderPerSuite();
  const asTeam = () => ["--kubeconfig", folder("kubeconfig")];
  const kubectl = (args: readonly string[], input = "") => mustRun("kubectl", [...asTeam(), ...args], { input });
  const target = () => ({ clusterName: "demo", clusterNamespace: platform.namespace });
  const manifest = (kind: string, name: string, spec: object) =>
    JSON.stringify({ apiVersion: "rheakv.io/v1alpha1", kind, metadata: { name }, spec: { ...target(), ...spec } });
  const flags = async () =>
    JSON.parse(await kubectl(["get", "rheadata/flags", "-o", "json"])) as Record<string, Record<string, unknown>>;

  async function rheactl([command = "", ...args]: readonly string[]): Promise<string> {
    const words = [PLUGIN, ...asTeam(), command, "demo", ...args, "--user", "app"];
    const { out, err } = await runProgram(process.execPath, words, { timeoutMs: 90_000 });
    return out + err;
  }

  async function apply(document: string): Promise<void> {
    await kubectl(
      ["apply", "-f", "-"],
      document.replace("clusterNamespace: rhea", `clusterNamespace: ${platform.namespace}`),
    );
    const isApplied = async () => {
      const { metadata, status } = await flags();
      return status?.["appliedGeneration"] === metadata?.["generation"];
    };
    await until("the RheaData is applied", isApplied, 90_000, { describe: async () => JSON.stringify(await flags()) });
  }

  it("onboards itself", async () => {
    const demo = platform.rheaCluster("demo");
    const teams = { namespaceSelector: { matchLabels: LABELS }, maxQuota: "50Mi" };
    await demo.apply({
      pd: { replicas: 1 },
      regions: { replicas: 1 },
      stores: { replicas: 1 },
      gateway: { replicas: 1 },
      teams,
    });
    await writeKubeconfig(team, "edit", folder("kubeconfig"));
    await kubectl(["apply", "-f", "-"], manifest("RheaUser", "app", {}));
    await demo.untilReady(180_000);
    await kubectl(["wait", "--for=condition=Ready", "rheauser/app", "--timeout=50s"]);
  });

  it("finds who made a bad change and a deletion, puts both back, and adds the rule that refuses the value", () =>
    followHistoryGuide({ namespace: team.namespace, apply, rheactl }));

  it("sees git as an author, and cannot write what it declares under driftPolicy: Reject", async () => {
    const key = `${team.namespace}/flags/currency`;
    const spec = { prefix: `${team.namespace}/flags/`, history: {}, driftPolicy: "Reject", data: { currency: "EUR" } };
    await apply(manifest("RheaData", "flags", spec));
    assert.match(await rheactl(["put", key, "USD"]), /POLICY_VIOLATION.*RheaData flags/);
    assert.match(await rheactl(["history", key]), /RheaData \S+\/flags, generation 3 .* put +EUR/);
    await kubectl(["delete", "rheadata/flags", "--timeout=50s"]);
    assert.equal(await rheactl(["put", key, "USD"]), "");
  });

  it("guards YAML values with a chart's schema from a ConfigMap, and follows its changes", async () => {
    const key = `${team.namespace}/flags/web.yaml`;
    const saveSchema = (maximum: number) => {
      const replicas = { $ref: "#/definitions/count" };
      const $schema = "http://json-schema.org/draft-07/schema#";
      const data = {
        "values.schema.json": JSON.stringify({
          $schema,
          properties: { replicas },
          definitions: { count: { maximum } },
        }),
      };
      return kubectl(
        ["apply", "-f", "-"],
        JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "chart" }, data }),
      );
    };
    await saveSchema(5);
    const schemaFrom = { configMapKeyRef: { name: "chart", key: "values.schema.json" } };
    const values = [{ keys: "*.yaml", format: "YAML", schemaFrom }];
    await apply(manifest("RheaData", "flags", { prefix: `${team.namespace}/flags/`, values }));
    assert.match(await rheactl(["put", key, "replicas: 9"]), /POLICY_VIOLATION.*\/replicas must be <= 5/);
    const promote = async (replicas: number): Promise<string> => {
      const rows = [1, replicas].map((count, at) =>
        JSON.stringify({ key: `${key}.${at}.yaml`, value: `replicas: ${count}` }),
      );
      writeFileSync(folder("next.jsonl"), rows.join("\n"));
      return rheactl(["import", "--atomic", "--yes", folder("next.jsonl")]);
    };
    assert.match(await promote(9), /POLICY_VIOLATION.*\/replicas must be <= 5/);
    assert.match(await promote(5), /wrote 2 keys in one transaction/);
    await saveSchema(9);
    await until("the new schema is in force", async () => (await rheactl(["put", key, "replicas: 9"])) === "", 90_000);
    await kubectl(["delete", "rheadata/flags", "--timeout=50s"]);
  });
});
