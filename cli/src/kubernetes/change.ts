/** `kubectl rhea drain`, `undo` and `restart`. They patch the custom resources, and the operator does the work. */
import { RheaError } from "@rhea/common";
import { COMPONENT_LABEL, RESTARTED_AT_ANNOTATION } from "@rhea/common/kubernetes";
import { RESOURCES } from "@rhea/operator/kube";
import { printText } from "../commands/context.js";
import { durationMs } from "../commands/duration.js";
import { findRheaCluster, findRheaStore, listPods, listRheaStores, type FoundCluster } from "./cluster-objects.js";
import type { PluginContext } from "./context.js";
import { readyOf, waitForJob } from "./operator-wait.js";

const MEMBERS = ["pd", "store"];

/** `--wait TIME`, or false for `--no-wait`. */
interface WaitFlags {
  readonly wait: string | false;
}

const waitMsOf = ({ wait }: WaitFlags): number | undefined =>
  wait === false ? undefined : durationMs(wait, "--wait", { minMs: 0 });

/** `drain NAME STORE`: empties a store and puts another in its place. */
export async function drainStore(
  context: PluginContext,
  name: string,
  storeName: string,
  flags: WaitFlags,
): Promise<void> {
  const timeoutMs = waitMsOf(flags);
  await setDrain(context, name, storeName, true);
  const isDone = async (cluster: FoundCluster): Promise<boolean> => {
    const stores = await listRheaStores(context.kube, cluster);
    const store = stores.find(({ metadata }) => metadata?.name === storeName);
    if (store === undefined || store.spec.drain === true) return store === undefined;
    throw new RheaError("OPERATION_REFUSED", `the drain of ${storeName} was cancelled`);
  };
  if (timeoutMs !== undefined)
    await waitForJob(context, name, { what: `the drain of ${storeName}`, timeoutMs, isDone });
  await printText(
    context,
    { cluster: name, store: storeName, drain: true },
    timeoutMs === undefined
      ? `${storeName} is being drained and replaced; kubectl rhea status ${name} shows progress, kubectl rhea undo ${name} ${storeName} cancels it\n`
      : `${storeName} is drained and removed\n`,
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
export async function restartAll(context: PluginContext, name: string, flags: WaitFlags): Promise<void> {
  const { kube, wallMs } = context;
  const timeoutMs = waitMsOf(flags);
  const { namespace, object } = await findRheaCluster(kube, name);
  if (object.spec.mode === "Paused") {
    throw new RheaError("OPERATION_REFUSED", `cluster ${name}: spec.mode is Paused: set it to Reconcile first`);
  }
  const memberUids = async () =>
    (await listPods(kube, { name, namespace }))
      .filter(({ metadata }) => MEMBERS.includes(metadata?.labels?.[COMPONENT_LABEL] ?? ""))
      .map(({ metadata }) => metadata?.uid);
  const before = new Set(await memberUids());
  const isDone = async (cluster: FoundCluster): Promise<boolean> =>
    readyOf(cluster)?.status === "True" && (await memberUids()).every((uid) => !before.has(uid));
  const at = new Date(wallMs()).toISOString();
  await kube.client.mergePatch(
    RESOURCES.rheaClusters,
    { namespace, name },
    { metadata: { annotations: { [RESTARTED_AT_ANNOTATION]: at } } },
  );
  if (timeoutMs !== undefined) await waitForJob(context, name, { what: "the restart", timeoutMs, isDone });
  await printText(
    context,
    { cluster: name, restartedAt: at },
    timeoutMs === undefined
      ? `${name}: its pods are restarted one by one; kubectl rhea plan ${name} shows the next step\n`
      : `${name} is restarted and Ready\n`,
  );
}
