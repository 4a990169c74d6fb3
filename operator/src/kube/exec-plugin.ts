/**
 * Runs a credential plugin by the protocol client.authentication.k8s.io. client-node's ExecAuth does not set
 * KUBERNETES_EXEC_INFO, and captures stdin and stderr, so an interactive login cannot prompt.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { basename } from "node:path";
import { isatty } from "node:tty";
import { RheaError, parseYaml } from "@rhea/common";
import { Section } from "./kubeconfig-section.js";

/** A token, a client certificate in PEM, or both. */
export interface ExecCredential {
  readonly token: string | undefined;
  readonly cert: string | undefined;
  readonly key: string | undefined;
  /** Unix time, or Infinity. */
  readonly expiresMs: number;
}

/**
 * The plugin shares this process's stderr for prompts, and its stdin if that is a terminal. `signal` kills it. Throws
 * INVALID_CONFIG.
 */
export async function runExecPlugin(exec: Section, cluster: Section, signal: AbortSignal): Promise<ExecCredential> {
  const [name, path] = [exec.text("command"), exec.path("command")];
  if (name === undefined || path === undefined) throw exec.invalid("command", "is missing");
  const mode = exec.text("interactiveMode");
  const interactive = mode !== "Never" && isatty(0);
  if (mode === "Always" && !interactive)
    throw exec.invalid("interactiveMode", "is Always, but standard input is not a terminal");
  const spec = { interactive, cluster: exec.flag("provideClusterInfo") ? clusterInfo(cluster) : undefined };
  const env = { ...process.env };
  for (const entry of exec.sections("env")) env[entry.text("name") ?? ""] = entry.text("value") ?? "";
  env["KUBERNETES_EXEC_INFO"] = JSON.stringify({ kind: "ExecCredential", apiVersion: exec.text("apiVersion"), spec });
  const child = spawn(basename(name) === name ? name : path, exec.texts("args"), {
    env,
    signal,
    stdio: [interactive ? "inherit" : "ignore", "pipe", "inherit"],
  });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (chunk: string) => (output += chunk));
  await once(child, "close").catch((cause: unknown) => {
    throw exec.invalid(
      "command",
      `cannot be run: ${RheaError.from(cause).message}\n${exec.text("installHint") ?? ""}`.trim(),
    );
  });
  if (child.exitCode !== 0)
    throw exec.invalid("command", `${name} failed with ${child.signalCode ?? `exit code ${String(child.exitCode)}`}`);
  const credential = parseCredential(output);
  if (credential === undefined)
    throw exec.invalid("command", `${name} printed no ExecCredential with a token, or a certificate and key`);
  return credential;
}

function clusterInfo(cluster: Section): object {
  const ca = cluster.pem("certificate-authority");
  const extension = cluster
    .sections("extensions")
    .find((entry) => entry.text("name") === "client.authentication.k8s.io/exec");
  return {
    server: cluster.text("server"),
    "tls-server-name": cluster.text("tls-server-name"),
    "insecure-skip-tls-verify": cluster.flag("insecure-skip-tls-verify") || undefined,
    "certificate-authority-data": ca === undefined ? undefined : Buffer.from(ca).toString("base64"),
    "proxy-url": cluster.text("proxy-url"),
    "disable-compression": cluster.flag("disable-compression") || undefined,
    config: extension?.fields["extension"] ?? null,
  };
}

function parseCredential(output: string): ExecCredential | undefined {
  try {
    const status = new Section(parseYaml("output", output)[0]?.value, "").section("status");
    const [token, cert, key, expiry] = ["token", "clientCertificateData", "clientKeyData", "expirationTimestamp"].map(
      (field) => status.text(field),
    );
    if ((token ?? cert) === undefined || (cert === undefined) !== (key === undefined)) return undefined;
    return { token, cert, key, expiresMs: expiry === undefined ? Infinity : Date.parse(expiry) };
  } catch {
    return undefined; // The parser's message could quote a secret.
  }
}
