/** Reaches a cluster as its administrator. */
import { RheaError } from "@rhea/common";
import { COMPONENT_LABEL, PORTS, clientSecretName } from "@rhea/common/kubernetes";
import { RESOURCES, rheaContainerStatus } from "@rhea/operator/kube";
import { warn } from "../diagnostics.js";
import { certificateIn, createCertificateFiles } from "./certificate-files.js";
import { findRheaCluster, listPods, type FoundCluster, type KubeAccess } from "./cluster-objects.js";
import type { PluginContext } from "./context.js";
import type { Route } from "./route.js";
import { openTunnel, podOf } from "./tunnel.js";

/** Forwards to the members' own pods. */
export async function administratorRoute(
  context: PluginContext,
  name: string,
  expectsStoresDown: boolean,
): Promise<Route> {
  const { kube } = context;
  const cluster = await findRheaCluster(kube, name);
  const { pd, stores } = await addressesOf(kube, cluster);
  const noPd = `cluster ${name}: no placement driver pod is running: see kubectl rhea explain ${cluster.object.spec.pd?.cluster ?? name}`;
  if (pd.length + stores.length === 0) throw new RheaError("UNAVAILABLE", noPd);
  if (pd.length === 0) warn(context, `${noPd}; only reads and writes work`);
  const secret = { namespace: kube.namespace, name: clientSecretName({ name }) };
  const hasTls = cluster.object.spec.tls?.enabled !== false;
  const certificate = hasTls ? certificateIn(await kube.client.find(RESOURCES.secrets, secret)) : undefined;
  if (hasTls && certificate === undefined)
    throw new RheaError(
      "NOT_FOUND",
      `Secret ${secret.namespace}/${secret.name} has no client certificate yet: the operator creates it with the cluster`,
    );
  const tls = certificate && createCertificateFiles(certificate);
  const tunnel = openTunnel(
    (address, socket) => {
      const { pod, port } = podOf(address);
      return kube.forward(pod, port, socket);
    },
    (address, error) => {
      const isExpected = expectsStoresDown && address.endsWith(`:${PORTS.store}`);
      if (!isExpected) warn(context, `tunnel to ${address}: ${RheaError.from(error).message}`);
    },
  );
  return {
    target: {
      pd,
      stores,
      clusterId: cluster.status.clusterId,
      tls: tls?.paths,
      dial: (address) => tunnel.dial(address),
    },
    noPd: pd.length === 0 ? noPd : undefined,
    close() {
      tunnel.close();
      tls?.remove();
    },
  };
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
