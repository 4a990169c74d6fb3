/** Replaces a PD that has lost its quorum with an empty one, whose records a recovery then rebuilds from the stores. */
import { ERROR_CODES, RheaError } from "@rhea/common";
import { CLUSTER_LABEL, COMPONENT_LABEL } from "@rhea/common/kubernetes";
import type { RheaCluster } from "@rhea/operator";
import { RESOURCES, rheaContainerStatus, type Pod } from "@rhea/operator/kube";
import { requireConfirmation } from "../commands/context.js";
import { warn } from "../diagnostics.js";
import { findRheaCluster, type FoundCluster } from "./cluster-objects.js";
import type { PluginContext } from "./context.js";

const POLL_MS = 1_000;
const START_MS = 300_000;

export interface ResetPdOptions {
  /** The user asserts that the missing members are lost. */
  readonly resetPd?: boolean;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

const refusal = (why: string) => new RheaError("OPERATION_REFUSED", `cannot recover: ${why}`);
const hasEmptyPd = ({ status }: FoundCluster) => status.pd?.hasLostData === true;
const isReady = ({ status }: Pod) =>
  status?.conditions?.some((each) => each.type === "Ready" && each.status === "True") === true;

/** Resets a leaderless PD after confirmation, if most members' disks are known to be lost or `resetPd` is set. */
export async function resetPdIfLost(
  context: PluginContext,
  cluster: FoundCluster,
  options: ResetPdOptions,
): Promise<void> {
  const { kube, cli } = context;
  const { name, namespace, object, status } = cluster;
  const isForced = options.resetPd === true;
  const host = object.spec.pd?.cluster;
  if (host !== undefined) {
    if (isForced) throw refusal(`${name} uses the PD of ${host}: recover that cluster first`);
    return;
  }
  const selection = { namespace, labelSelector: `${CLUSTER_LABEL}=${name},${COMPONENT_LABEL}=pd` };
  const { items: pods } = await kube.client.list(RESOURCES.pods, selection);
  if (status.pd?.ready !== false || hasEmptyPd(cluster) || pods.some(isReady)) {
    if (isForced) warn(context, "--reset-pd has no effect: PD is not known to be down");
    return;
  }
  if (!isForced && !isMajorityLost(cluster, pods)) {
    warn(context, "PD has no leader. If most of its members are permanently lost, add --reset-pd.");
    return;
  }
  await requireResettable(context, cluster, isForced);
  const { items: claims } = await kube.client.list(RESOURCES.persistentVolumeClaims, selection);
  const step =
    `PD has lost its quorum, so its pods and volumes (${claims.map(({ metadata }) => metadata?.name).join(", ")}) are deleted first. ` +
    "They hold no keys, but users and settings that the RheaCluster does not specify are lost";
  if (options.dryRun === true)
    throw new RheaError("UNAVAILABLE", `no plan can be shown yet. Without --dry-run: ${step}`);
  warn(context, `${step}.`);
  if (options.yes !== true) await requireConfirmation(cli, 'Type "reset" to continue: ', "reset");
  if ((await kube.client.list(RESOURCES.pods, selection)).items.some(isReady))
    throw refusal("PD has come back, and nothing was changed: run recover again");
  // Claims go first, so that no pod restarts on one. A lost node would never confirm a graceful deletion.
  for (const [resource, objects] of [
    [RESOURCES.persistentVolumeClaims, claims],
    [RESOURCES.pods, pods],
  ] as const)
    for (const { metadata } of objects)
      await kube.client.delete(
        resource,
        { namespace, name: metadata?.name ?? "" },
        { preconditions: { uid: metadata?.uid }, gracePeriodSeconds: 0 },
      );
  for (const untilMs = cli.now() + START_MS; !hasEmptyPd(await findRheaCluster(kube, name));) {
    if (cli.now() > untilMs)
      throw new RheaError(
        "DEADLINE_EXCEEDED",
        `no empty PD has started: see kubectl rhea explain ${name}, then run recover again`,
      );
    await cli.sleep(POLL_MS);
  }
}

/** Without a leader, only a lost disk makes a member Dead. Between two crashes, its last exit code shows the cause. */
function isMajorityLost({ status }: FoundCluster, pods: readonly Pod[]): boolean {
  const members = status.pd?.list ?? [];
  const lastExit = (name: string) =>
    rheaContainerStatus(pods.find(({ metadata }) => metadata?.name === name))?.lastState?.terminated?.exitCode;
  const lost = members.filter(({ name, state }) => state === "Dead" || lastExit(name) === ERROR_CODES.DISK_LOST.exit);
  return lost.length * 2 > members.length;
}

async function requireResettable(
  { kube }: PluginContext,
  { name, namespace, object, status }: FoundCluster,
  isForced: boolean,
): Promise<void> {
  const { mode = "Reconcile" } = object.spec;
  if (mode !== "Reconcile") throw refusal(`the operator starts no new PD while spec.mode is ${mode}`);
  if (status.pd?.hasLostData === undefined)
    throw refusal(
      "the operator or its CRDs are older than this plugin: upgrade them, or use the plugin of their release",
    );
  const { items } = await kube.client.list(RESOURCES.rheaClusters, { namespace });
  if (!isForced && (items as readonly RheaCluster[]).some(({ spec }) => spec.pd?.cluster === name))
    throw refusal(
      "PD has lost its quorum, and other clusters share it: add --reset-pd, and then recover each of them too",
    );
}
