/** The main of `kubectl rhea`: kubectl runs any `kubectl-rhea` in the PATH. */
import { resolve } from "node:path";
import { nodeClock, nodeRng, nodeScheduler } from "@rhea/common/env-node";
import { createKubeClient, createPortForward, loadKubeConfig } from "@rhea/operator/kube";
import { openServiceSocket, runPlugin, type KubeAccess, type KubeChoice } from "../kubernetes/index.js";
import { processEnvironment } from "../process-environment.js";

async function openKube({ namespace, ...choice }: KubeChoice): Promise<KubeAccess> {
  const endpoint = loadKubeConfig(choice);
  // An interactive login may take longer than a call's timeout.
  await endpoint.connect();
  const client = createKubeClient(endpoint, {
    clock: nodeClock,
    scheduler: nodeScheduler,
    rng: nodeRng,
    fieldManager: "kubectl-rhea",
  });
  const forward = createPortForward(endpoint);
  const chosen = namespace ?? endpoint.namespace;
  return {
    namespace: chosen,
    contextFlags: [
      ...(choice.kubeconfig === undefined ? [] : ["--kubeconfig", resolve(choice.kubeconfig)]),
      ...(endpoint.context === "inClusterContext" ? [] : ["--context", endpoint.context]),
    ],
    client,
    forward: (pod, port, socket) => forward(chosen, pod, port, socket),
    proxy: (service, path) => openServiceSocket(endpoint, service, path),
    close: () => client.close(),
  };
}

process.exitCode = await runPlugin(process.argv.slice(2), {
  cli: processEnvironment(process.stdin.isTTY && process.stdout.isTTY && process.stderr.isTTY),
  openKube,
  wallMs: () => Date.now(),
});
