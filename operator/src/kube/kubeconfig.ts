/**
 * Finds and merges kubeconfig files by the rules of client-go's clientcmd. Only the entries of the chosen context must
 * be complete. client-node's KubeConfig throws on a name that two files define, and takes the last `current-context`
 * where kubectl takes the first, so it could pick another cluster.
 */
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { basename, delimiter, dirname, join, resolve } from "node:path";
import { RheaError, joinAddress, parseYaml } from "@rhea/common";
import { expandHome, readTextFile, readUserFile } from "@rhea/common/env-node";
import { Section } from "./kubeconfig-section.js";

const SERVICE_ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount";

/** A context with the entries that it names. */
export interface KubeContext {
  readonly name: string;
  readonly namespace: string;
  /** Base URL without a trailing slash. */
  readonly server: string;
  readonly cluster: Section;
  readonly user: Section;
  /** Whether it uses the pod's service account. */
  readonly isInCluster: boolean;
}

/** Loads the context `wanted`, or the current one. The first file to define a name wins. Throws INVALID_CONFIG. */
export function loadContext(kubeconfig: string | undefined, wanted: string | undefined): KubeContext {
  const files = kubeconfig ? [kubeconfig] : defaultFiles();
  const documents = files
    .map((file) => resolve(expandHome(file)))
    .filter((path) => Boolean(kubeconfig) || existsSync(path))
    .flatMap(readDocuments);
  const entries = (kind: string) => documents.flatMap((document) => document.sections(`${kind}s`));
  const find = (kind: string, name: string | undefined) =>
    entries(kind)
      .find((entry) => entry.text("name") === name)
      ?.section(kind);
  const name = [wanted, ...documents.map((document) => document.text("current-context"))].find(Boolean);
  const context = find("context", name);
  const known =
    entries("context")
      .map((entry) => entry.text("name"))
      .join(", ") || "none";
  if (name !== undefined && context === undefined)
    throw new RheaError("INVALID_CONFIG", `kubeconfig: there is no context "${name}"; known: ${known}`);
  const namespace = context?.text("namespace");
  const cluster = find("cluster", context?.text("cluster"));
  if (cluster !== undefined) {
    const user = find("user", context?.text("user")) ?? new Section({}, "");
    return {
      name: name ?? "",
      namespace: namespace ?? "default",
      server: serverOf(cluster),
      cluster,
      user,
      isInCluster: false,
    };
  }
  const fallback = context?.text("cluster") === undefined ? inCluster(namespace) : undefined;
  if (fallback !== undefined) return fallback;
  throw new RheaError(
    "INVALID_CONFIG",
    name === undefined
      ? `no Kubernetes cluster found: there is no current context in ${files.join(", ")} (known: ${known}) and no service account; set KUBECONFIG or choose a context`
      : `kubeconfig: the context "${name}" names no known cluster`,
  );
}

function defaultFiles(): readonly string[] {
  const list = process.env["KUBECONFIG"];
  return list ? list.split(delimiter).filter(Boolean) : [join(homedir(), ".kube", "config")];
}

function readDocuments(path: string): Section[] {
  try {
    return parseYaml(basename(path), readUserFile(path), { uniqueKeys: false }).map(
      ({ value }) => new Section(value, dirname(path), `kubeconfig ${path}: `),
    );
  } catch (cause) {
    throw new RheaError("INVALID_CONFIG", `kubeconfig ${path}: ${RheaError.from(cause).message}`, { cause });
  }
}

function serverOf(cluster: Section): string {
  const text = cluster.text("server") ?? "";
  const full = text.includes("://") ? text : `http://${text}`;
  if (!/^https?:/i.test(full) || !URL.canParse(full)) throw cluster.invalid("server", "must be an https or http URL");
  const { origin, pathname } = new URL(full);
  return origin + pathname.replace(/\/+$/, "");
}

function inCluster(namespace: string | undefined): KubeContext | undefined {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port = "443" } = process.env;
  if (!host || !existsSync(join(SERVICE_ACCOUNT, "token"))) return undefined;
  const file = join(SERVICE_ACCOUNT, "namespace");
  return {
    name: "inClusterContext",
    namespace: namespace ?? (existsSync(file) ? readTextFile(file).trim() : "default"),
    server: `https://${joinAddress(host, port)}`,
    cluster: new Section({ "certificate-authority": "ca.crt" }, SERVICE_ACCOUNT),
    user: new Section({ tokenFile: "token" }, SERVICE_ACCOUNT),
    isInCluster: true,
  };
}
