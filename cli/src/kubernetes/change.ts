/** `kubectl rhea drain`, `undo` and `restart`. They patch the custom resources, and the operator does the work. */
import { RheaError } from "@rhea/common";
import { RESTARTED_AT_ANNOTATION } from "@rhea/common/kubernetes";
import { RESOURCES } from "@rhea/operator/kube";
import { printText } from "../commands/context.js";
import { findRheaCluster, findRheaStore } from "./cluster-objects.js";
import type { PluginContext } from "./context.js";

/** `drain NAME STORE`: empties a store and puts another in its place. */
export async function drainStore(context: PluginContext, name: string, storeName: string): Promise<void> {
  await setDrain(context, name, storeName, true);
  await printText(
    context,
    { cluster: name, store: storeName, drain: true },
    `${storeName} is being drained and replaced; kubectl rhea status ${name} shows progress, kubectl rhea undo ${name} ${storeName} cancels it\n`,
  );
}

/** `undo NAME STORE`: cancels a drain, at any time before the store is removed. */
export async function undoDrain(context: PluginContext, name: string, storeName: string): Promise<void> {
  const store = await setDrain(context, name, storeName, false);
  const wasRequested = store.spec.drain === true;
  await printText(
    context,
    { cluster: name, store: storeName, drain: false, changed: wasRequested },
    wasRequested
      ? `${storeName} stays; a store that was added in its place is drained again\n`
      : `${storeName} was not being drained by a user: to cancel a scale-in, raise spec.stores.replicas\n`,
  );
}

async function setDrain({ kube }: PluginContext, name: string, storeName: string, drain: boolean) {
  const cluster = await findRheaCluster(kube, name);
  const store = await findRheaStore(kube, cluster, storeName);
  const key = { namespace: cluster.namespace, name: storeName };
  if ((store.spec.drain ?? false) !== drain)
    await kube.client.mergePatch(RESOURCES.rheaStores, key, { spec: { drain } });
  return store;
}

/** `restart NAME`: restarts PD and the stores one by one, leaders first moved away. */
export async function restartAll(context: PluginContext, name: string): Promise<void> {
  const { kube, wallMs } = context;
  const { namespace, object } = await findRheaCluster(kube, name);
  if (object.spec.mode === "Paused") {
    throw new RheaError("OPERATION_REFUSED", `cluster ${name}: spec.mode is Paused: set it to Reconcile first`);
  }
  const at = new Date(wallMs()).toISOString();
  await kube.client.mergePatch(
    RESOURCES.rheaClusters,
    { namespace, name },
    { metadata: { annotations: { [RESTARTED_AT_ANNOTATION]: at } } },
  );
  await printText(
    context,
    { cluster: name, restartedAt: at },
    `${name}: its pods are restarted one by one; kubectl rhea plan ${name} shows the next step\n`,
  );
}
