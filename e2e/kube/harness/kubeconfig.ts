/** Credentials with fewer rights than the tests' own. */
import { writeFileSync } from "node:fs";
import { mustRun } from "./command.js";
import type { Lane } from "./lane.js";

/** Writes a kubeconfig whose user has one of Kubernetes' default roles in the lane's namespace, and no other right. */
export async function writeKubeconfig(lane: Lane, role: "edit" | "view", file: string): Promise<void> {
  const { namespace } = lane;
  await lane.kubectl(["create", "serviceaccount", role]);
  await lane.kubectl(["create", "rolebinding", role, `--clusterrole=${role}`, `--serviceaccount=${namespace}:${role}`]);
  const token = (await lane.kubectl(["create", "token", role])).trim();
  await writeConfig(lane, { token }, file);
}

/** Writes a kubeconfig with a person's own client certificate, and only the role `view` in the lane's namespace. */
export async function writePersonKubeconfig(lane: Lane, name: string, group: string, file: string): Promise<void> {
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", `${file}.key`];
  const csr = await mustRun("openssl", ["req", "-new", ...key, "-subj", `/CN=${name}/O=${group}`]);
  const spec = { signerName: "kubernetes.io/kube-apiserver-client", usages: ["client auth"], request: btoa(csr) };
  const metadata = { name: `${lane.namespace}-${name}` };
  const input = JSON.stringify({
    apiVersion: "certificates.k8s.io/v1",
    kind: "CertificateSigningRequest",
    metadata,
    spec,
  });
  await lane.kubectl(["create", "-f", "-"], { input });
  await lane.kubectl(["certificate", "approve", metadata.name]);
  await lane.kubectl(["wait", "--for=jsonpath={.status.certificate}", `csr/${metadata.name}`]);
  const certificate = await lane.kubectl(["get", "csr", metadata.name, "-o", "jsonpath={.status.certificate}"]);
  await lane.kubectl(["create", "rolebinding", metadata.name, "--clusterrole=view", `--user=${name}`]);
  await writeConfig(lane, { "client-certificate-data": certificate, "client-key": `${file}.key` }, file);
}

async function writeConfig(lane: Lane, user: object, file: string): Promise<void> {
  const own = await lane.kubectl(["config", "view", "--raw", "--minify", "--flatten", "-o", "json"]);
  const { clusters } = JSON.parse(own) as { clusters: [{ name: string }] };
  const contexts = [{ name: "test", context: { cluster: clusters[0].name, user: "test", namespace: lane.namespace } }];
  const users = [{ name: "test", user }];
  const config = { apiVersion: "v1", kind: "Config", clusters, users, contexts, "current-context": "test" };
  writeFileSync(file, JSON.stringify(config), { mode: 0o600 });
}
