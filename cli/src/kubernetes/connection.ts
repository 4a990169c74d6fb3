/**
 * Runs `rheactl`'s commands against a cluster in Kubernetes, through a tunnel and with the cluster's client
 * certificate.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { RheaError } from "@rhea/common";
import type { Admin, RheaClient } from "@rhea/client";
import { COMPONENT_LABEL, PORTS, clientSecretName } from "@rhea/common/kubernetes";
import { rheaContainerStatus, RESOURCES } from "@rhea/operator/kube";
import type { CliEnvironment, Target } from "../environment.js";
import { warn } from "../diagnostics.js";
import { runCli } from "../program.js";
import { findRheaCluster, listPods, type FoundCluster, type KubeAccess } from "./cluster-objects.js";
import type { PluginContext } from "./context.js";
import { dashboardOptions } from "./dashboard.js";
import { createPrivateTempDir } from "./temp-dir.js";
import { openTunnel } from "./tunnel.js";

/** A cluster that commands can be run against. */
export interface ClusterConnection {
  /** Runs one command line of `rheactl`; connections are kept for the next one. Returns its exit code. */
  run(args: readonly string[]): Promise<number>;
  close(): Promise<void>;
}

/**
 * Reads the cluster's addresses and client certificate and opens a tunnel; nothing is connected before a command needs
 * it.
 */
export async function connectCluster(
  context: PluginContext,
  name: string,
  { expectsStoresDown = false } = {},
): Promise<ClusterConnection> {
  const { kube, cli } = context;
  const cluster = await findRheaCluster(kube, name);
  const { pd, stores } = await addressesOf(kube, cluster);
  const noPd = `cluster ${name}: no placement driver pod is running: see kubectl rhea explain ${cluster.object.spec.pd?.cluster ?? name}`;
  if (pd.length + stores.length === 0) throw new RheaError("UNAVAILABLE", noPd);
  if (pd.length === 0) warn(context, `${noPd}; only reads and writes work`);
  const tls = await clientCertificate(kube, cluster);
  const tunnel = openTunnel(
    (pod, port, socket) => kube.forward(pod, port, socket),
    (address, error) => {
      const isExpected = expectsStoresDown && address.endsWith(`:${PORTS.store}`);
      if (!isExpected) warn(context, `tunnel to ${address}: ${RheaError.from(error).message}`);
    },
  );
  const target: Target = {
    name,
    pd,
    stores,
    clusterId: cluster.status.clusterId,
    tls: tls?.files,
    dial: (address) => tunnel.dial(address),
    timeoutMs: context.timeoutMs,
  };
  // A client's timeout is fixed, so a command with its own --timeout needs its own connections.
  const byTimeout = new Map<number, ReturnType<typeof sharedConnections>>();
  const sharedFor = (wanted: Target) => {
    return byTimeout.getOrInsertComputed(wanted.timeoutMs, () => sharedConnections(cli, wanted));
  };
  const tunnelled: CliEnvironment = {
    ...cli,
    target,
    defaults: { timeout: `${context.timeoutMs}ms`, output: context.output },
    dial: target.dial,
    dashboard: dashboardOptions(kube, name),
    connect: (wanted) => sharedFor(wanted).client(),
    connectAnother: (wanted) => cli.connect(wanted),
    connectAdmin: (wanted) =>
      pd.length > 0 ? sharedFor(wanted).admin() : Promise.reject(new RheaError("UNAVAILABLE", noPd)),
  };
  return {
    run: (args) => runCli(args, tunnelled),
    async close() {
      for (const shared of byTimeout.values()) await shared.close();
      tunnel.close();
      tls?.remove();
    },
  };
}

/** Shares one client and one admin client among commands. A command's `close()` on them does nothing. */
function sharedConnections(cli: CliEnvironment, target: Target) {
  let client: Promise<RheaClient> | undefined;
  let admin: Promise<Admin> | undefined;
  const withClose = <T extends object>(owned: T, close: () => unknown): T =>
    new Proxy(owned, { get: (of, key) => (key === "close" ? close : bound(of, key)) });
  return {
    async client(): Promise<RheaClient> {
      client ??= cli.connect(target);
      client.catch(() => (client = undefined)); // the next command reconnects
      return withClose(await client, () => Promise.resolve());
    },
    async admin(): Promise<Admin> {
      admin ??= cli.connectAdmin(target);
      admin.catch(() => (admin = undefined));
      return withClose(await admin, () => undefined);
    },
    async close(): Promise<void> {
      await (await client?.catch(() => undefined))?.close();
      (await admin?.catch(() => undefined))?.close();
    },
  };
}

function bound(of: object, key: string | symbol): unknown {
  const value: unknown = Reflect.get(of, key, of);
  return typeof value === "function" ? (value.bind(of) as unknown) : value;
}

/** The members' own addresses: a tunnel leads to one pod each. */
async function addressesOf(kube: KubeAccess, cluster: FoundCluster) {
  const pods = await listPods(kube, cluster);
  const host = cluster.object.spec.pd?.cluster;
  const pdPods = host === undefined ? pods : await listPods(kube, { ...cluster, name: host });
  const addressesWith = (component: string, port: number) =>
    (component === "pd" ? pdPods : pods)
      .filter(({ metadata }) => metadata?.labels?.[COMPONENT_LABEL] === component)
      // A sidecar that cannot start keeps the phase at Pending.
      .filter((pod) => pod.status?.phase === "Running" || rheaContainerStatus(pod)?.state?.running !== undefined)
      .map(({ metadata, spec }) => `${metadata?.name ?? ""}.${spec?.subdomain ?? ""}.${cluster.namespace}.svc:${port}`);
  return { pd: addressesWith("pd", PORTS.pd), stores: addressesWith("store", PORTS.store) };
}

/** Writes the client certificate to files that only this user reads; undefined for a cluster without TLS. */
async function clientCertificate(kube: KubeAccess, { name, namespace, object }: FoundCluster) {
  if (object.spec.tls?.enabled === false) return undefined;
  const secretName = clientSecretName({ name });
  const secret = await kube.client.find(RESOURCES.secrets, { namespace, name: secretName });
  const [ca, cert, key] = ["ca.crt", "tls.crt", "tls.key"].map((entry) => secret?.data?.[entry]);
  if (ca === undefined || cert === undefined || key === undefined) {
    throw new RheaError(
      "NOT_FOUND",
      `Secret ${namespace}/${secretName} has no client certificate yet: the operator creates it with the cluster`,
    );
  }
  const { directory, remove } = createPrivateTempDir("rhea-tls-");
  const write = (file: string, data: string) => {
    const path = join(directory, file);
    writeFileSync(path, Buffer.from(data, "base64"), { mode: 0o600 });
    return path;
  };
  return {
    files: { caFile: write("ca.crt", ca), certFile: write("tls.crt", cert), keyFile: write("tls.key", key) },
    remove,
  };
}
