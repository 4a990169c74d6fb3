/**
 * Keeps the right to remove finalizers while a watched namespace is deleted, which deletes the chart's Role at once.
 * The operator has a second RoleBinding there, with a finalizer, for as long as any object needs it. Helm does not own
 * that binding, so it never blocks an uninstall.
 */
import { RheaError } from "@rhea/common";
import { RESOURCES, delay, keyOf, type RoleBinding } from "../../../kube/index.js";
import type { ClusterControllerOptions } from "../controller.js";
import { isSubset } from "../subset.js";
import { FINALIZERS } from "./release-namespace.js";

const FINALIZER = "rheakv.io/permissions";
const RESYNC_MS = 5_000;

type Deps = Pick<ClusterControllerOptions, "kube" | "isLeader">;

/** The chart's RoleBinding in a watched namespace. */
interface ChartBinding {
  readonly namespace: string;
  readonly name: string;
}

/** Runs until `signal` aborts, and never rejects. */
export async function maintainFinalizerBinding(
  options: Deps & Pick<ClusterControllerOptions, "logger" | "scheduler">,
  chart: ChartBinding,
  signal: AbortSignal,
): Promise<void> {
  let lastCode: string | undefined;
  while (!signal.aborted) {
    lastCode = await syncFinalizerBinding(options, chart, signal).then(
      () => undefined,
      (thrown: unknown) => {
        const { code, message } = RheaError.from(thrown);
        const warning = `the RoleBinding for finalizers in namespace ${chart.namespace} cannot be maintained`;
        if (!signal.aborted && code !== lastCode) options.logger.log("warn", warning, { error: message });
        return code;
      },
    );
    await delay(options.scheduler, RESYNC_MS, signal).catch(() => undefined);
  }
}

export async function syncFinalizerBinding(deps: Deps, chart: ChartBinding, signal: AbortSignal): Promise<void> {
  const { kube, isLeader } = deps;
  const key = { ...chart, name: `${chart.name}-finalizers` };
  const live = await kube.find(RESOURCES.roleBindings, key, { signal });
  if (await hasFinalizers(deps, chart.namespace, signal)) {
    if (live?.metadata?.deletionTimestamp !== undefined) return;
    const { metadata: { uid } = {}, subjects = [] } =
      (await kube.find(RESOURCES.roleBindings, chart, { signal })) ?? {};
    if (uid === undefined) throw new RheaError("KUBE_NOT_FOUND", `RoleBinding ${chart.name} does not exist`);
    const owner = { apiVersion: "rbac.authorization.k8s.io/v1", kind: "RoleBinding", name: chart.name, uid };
    const wanted: RoleBinding = {
      metadata: { ...key, finalizers: [FINALIZER], ownerReferences: [owner] },
      roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: key.name },
      subjects,
    };
    if (!isSubset(wanted, live) && isLeader()) await kube.apply(RESOURCES.roleBindings, wanted, { signal });
  } else if (live !== undefined && isLeader()) {
    // The finalizer goes last, because the binding may be all that allows these requests.
    if ((await kube.delete(RESOURCES.roleBindings, key, { signal })) === "gone") return;
    await removeFinalizer(kube, live, signal);
  }
}

/**
 * For an operator that watches all namespaces: removes the finalizer of the bindings that it made while it had
 * `watchNamespaces`, which would block the deletion of their namespaces. Retries until it has done so as the leader, or
 * `signal` aborts. Never rejects.
 */
export async function releaseFinalizerBindings(
  { kube, isLeader, logger, scheduler }: Deps & Pick<ClusterControllerOptions, "logger" | "scheduler">,
  chartName: string,
  signal: AbortSignal,
): Promise<void> {
  const fieldSelector = `metadata.name=${chartName}-finalizers`; // RBAC allows no other list
  const release = async (): Promise<boolean> => {
    const { items } = await kube.list(RESOURCES.roleBindings, { fieldSelector, signal });
    for (const binding of items) await removeFinalizer(kube, binding, signal);
    return true;
  };
  let hasWarned = false;
  const onFailure = (thrown: unknown): boolean => {
    const fields = { error: RheaError.from(thrown).message };
    if (!signal.aborted && !hasWarned) logger.log("warn", "RoleBindings for finalizers cannot be released", fields);
    hasWarned = true;
    return false;
  };
  while (!signal.aborted) {
    if (isLeader() && (await release().catch(onFailure))) return;
    await delay(scheduler, RESYNC_MS, signal).catch(() => undefined);
  }
}

async function removeFinalizer(kube: Deps["kube"], binding: RoleBinding, signal: AbortSignal): Promise<void> {
  const finalizers = binding.metadata?.finalizers?.filter((each) => each !== FINALIZER) ?? [];
  await kube.mergePatch(RESOURCES.roleBindings, keyOf(binding), { metadata: { finalizers } }, { signal });
}

async function hasFinalizers({ kube }: Deps, namespace: string, signal: AbortSignal): Promise<boolean> {
  for (const [resource, finalizer] of FINALIZERS) {
    const { items } = await kube.list(resource, { namespace, signal });
    // Every RheaData and RheaKeyspace is about to get its finalizer.
    if (resource !== RESOURCES.rheaClusters && items.length > 0) return true;
    if (items.some(({ metadata }) => metadata?.finalizers?.includes(finalizer) === true)) return true;
  }
  return false;
}
