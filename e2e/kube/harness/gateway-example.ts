/** Runs examples/gateway in a spec's namespaces, with one store and with Node in place of curl. */
import { readFileSync } from "node:fs";
import { parseAllDocuments } from "yaml";
import { image } from "./images.js";
import type { Lane } from "./lane.js";
import { until } from "./wait.js";

const POD = "invoices";
const GET = `
const authorization = "Bearer " + fs.readFileSync(process.argv[2]);
fetch(process.argv[1], { headers: { authorization } }).then(async (r) => console.log(r.status, await r.text()));`;

/**
 * Resolves when the cluster and the team's data are Ready, and the team's pod runs.
 *
 * @param spec fields that replace those of the example's RheaCluster
 */
export async function applyGatewayExample(platform: Lane, team: Lane, spec: object = {}): Promise<void> {
  const documents = (file: string) =>
    parseAllDocuments(
      readFileSync(new URL(`../../../examples/gateway/${file}`, import.meta.url), "utf8")
        .replace(/(?<=amespace: )rhea|rhea(?=\/demo)/g, platform.namespace)
        .replaceAll(/(?<=namespace: |prefix: )billing/g, team.namespace)
        .replace("example.com/rhea: demo", `example.com/rhea: ${platform.namespace}`),
    );
  const container = {
    image: image(),
    command: ["node", "-e", "process.on('SIGTERM', () => process.exit()); setInterval(() => {}, 1e6)"],
    env: [{ name: "NODE_EXTRA_CA_CERTS", value: "/var/run/rhea/ca.crt" }],
  };
  await team.kubectl(["label", "namespace", team.namespace, `example.com/rhea=${platform.namespace}`]);
  for (const document of [...documents("team.yaml"), ...documents("cluster.yaml")]) {
    const isCluster = document.get("kind") === "RheaCluster";
    if (isCluster) for (const part of ["pd", "stores", "regions"]) document.setIn(["spec", part, "replicas"], 1);
    if (isCluster) for (const [field, value] of Object.entries(spec)) document.setIn(["spec", field], value);
    if (document.get("kind") === "Pod") {
      for (const [field, value] of Object.entries(container)) document.setIn(["spec", "containers", 0, field], value);
      document.addIn(["spec", "volumes"], { name: "programs", emptyDir: {} });
      document.addIn(["spec", "containers", 0, "volumeMounts"], { name: "programs", mountPath: "/programs" });
    }
    await (isCluster ? platform : team).kubectl(["apply", "-f", "-"], { input: String(document) });
  }
  await platform.rheaCluster("demo").untilReady(180_000);
  await team.kubectl(["wait", "--for=condition=Ready", "rheadata/config", "rheauser/app", "--timeout=50s"]);
  await team.runs(POD, 90_000);
  // kube-proxy takes a moment to route to a ready pod, and the kubelet to give the gateway the user.
  await until(
    "the Service answers",
    async () => (await getFromPod(platform, team, `${team.namespace}/a`)).startsWith("404 "),
    120_000,
  );
}

/** Returns `STATUS BODY`, or the error. */
export async function getFromPod(
  platform: Lane,
  team: Lane,
  key: string,
  tokenFile = "/var/run/rhea/token",
): Promise<string> {
  const url = `https://demo-gateway.${platform.namespace}.svc/v1/kv/${key}`;
  const { out, err } = await team.exec(POD, ["node", "-e", GET, url, tokenFile]);
  return (out + err).trim();
}
