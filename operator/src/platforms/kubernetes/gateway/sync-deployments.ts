/** Gives the gateways' Deployments the revisions that the rollout's record names, and their number of replicas. */
import { isDeepStrictEqual } from "node:util";
import { RheaError } from "@rhea/common";
import type { DesiredGateway } from "../../../api/index.js";
import { defined } from "../../../defined.js";
import { RESOURCES, type Deployment } from "../../../kube/index.js";
import { gatewayTargetOf, scaleGateways, trafficDistributionOf } from "../../../plan/index.js";
import type { Blocked, GatewayTarget } from "../../../plan/index.js";
import {
  buildGatewayDeployment,
  buildGatewayTemplate,
  canaryName,
  fitsCluster,
  gatewayName,
  type PodSettings,
} from "../../../specs/index.js";
import { attempt } from "../execute/writer.js";
import { isRheaReady } from "../observe/readiness.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { recordGatewayScaleEvent } from "../status/events.js";
import { uncachedWriter } from "./objects.js";
import type { LiveDeployment } from "./observe-gateways.js";
import { firstGatewaySettings, wantedGatewaySettings, withoutUnset } from "./revisions.js";

interface Wanted {
  readonly settings: PodSettings;
  readonly replicas: number;
  readonly isCanary: boolean;
  readonly shards: readonly string[];
}

/**
 * Returns the rejected writes, and the main Deployment as it is afterwards.
 *
 * @param shards the Secrets with users that the pods mount
 */
export async function syncDeployments(
  context: ReconcileContext,
  gateway: DesiredGateway,
  shards: readonly string[],
  isRolloutPersisted: boolean,
): Promise<{ readonly blocked: readonly Blocked[]; readonly main: Deployment | undefined }> {
  const { objects, observed, gatewayDeployments, plan } = context;
  const awaitsStores = gatewayDeployments?.main === undefined && ![...objects.pods.store.values()].some(isRheaReady);
  if (gatewayDeployments === undefined || awaitsStores) return { blocked: [], main: undefined };
  const { main, canary } = gatewayDeployments;
  const target = isRolloutPersisted ? gatewayTargetOf(plan.rollout, observed.gateways) : undefined;
  let applied = main?.live;
  const ofMain = await attempt(gatewayName(objects.identity), async () => {
    const settings = settingsOf(target?.main ?? "unchanged", main, context);
    const { replicas, reason } = replicasOf(context, gateway, main?.live);
    applied = await apply(context, main, { settings, replicas, isCanary: false, shards });
    if (reason !== undefined)
      recordGatewayScaleEvent(
        context,
        `scale the gateways from ${main?.live.spec?.replicas} to ${replicas}: ${reason}`,
      );
  });
  const ofCanary = await attempt(canaryName(objects.identity), async () => {
    const wanted = { settings: wantedGatewaySettings(objects), replicas: objects.desired.suspend ? 0 : 1 };
    if (target?.hasCanary === true) await apply(context, canary, { ...wanted, isCanary: true, shards });
    else if (target !== undefined && canary !== undefined)
      await uncachedWriter(context).remove(RESOURCES.deployments, canary.live);
  });
  return { blocked: [...ofMain, ...ofCanary], main: applied };
}

function settingsOf(
  target: GatewayTarget["main"],
  main: LiveDeployment | undefined,
  context: ReconcileContext,
): PodSettings {
  if (typeof target === "object") return target.settings;
  if (target === "spec") return wantedGatewaySettings(context.objects);
  if (main !== undefined) return main.settings;
  // A Deployment that was deleted during a rollout must not return with an untried change.
  return context.plan.rollout.gateways?.final.settings ?? firstGatewaySettings(context.objects);
}

/** `reason` is present if the autoscaler changes the number. */
function replicasOf(
  { objects, observed, reconcilerState, times }: ReconcileContext,
  { autoscale, replicas: initial, service }: DesiredGateway,
  live: Deployment | undefined,
): { readonly replicas: number; readonly reason?: string } {
  if (objects.desired.suspend) return { replicas: 0 };
  if (autoscale === undefined) return { replicas: initial };
  const present = live?.spec?.replicas ?? 0;
  // A HorizontalPodAutoscaler does not scale up from 0, which a suspension leaves.
  const replicas = present === 0 ? initial : present;
  if (autoscale === "External") return { replicas };
  const pods = typeof observed.gateways === "object" ? observed.gateways.pods : [];
  const isZonal = trafficDistributionOf({ service }, observed.gateways) !== "None";
  const scale = scaleGateways({
    autoscale,
    replicas,
    pods,
    isZonal,
    state: reconcilerState.gatewayScale,
    now: times.nowMs,
  });
  reconcilerState.gatewayScale = scale.state;
  return present === 0 ? { replicas: scale.replicas } : scale;
}

/** An unchanged revision keeps its recorded template, so an operator with other defaults restarts no pod. */
async function apply(
  context: ReconcileContext,
  present: LiveDeployment | undefined,
  wanted: Wanted,
): Promise<Deployment | undefined> {
  const { objects, reconcilerState } = context;
  const { identity, desired } = objects;
  const { settings, shards, isCanary } = wanted;
  const isUnchanged =
    present !== undefined && isDeepStrictEqual(withoutUnset(present.settings), withoutUnset(settings));
  const keepsTemplate = isUnchanged && fitsCluster(present.template, identity, shards);
  const template = keepsTemplate ? present.template : buildGatewayTemplate(identity, settings, shards);
  const deployment = buildGatewayDeployment(identity, { ...wanted, template });
  const name = deployment.metadata?.name ?? "";
  // The API server normalizes a pod template, so only the generation tells whether somebody has changed it.
  const versionOf = ({ metadata }: Deployment = {}) =>
    JSON.stringify([deployment, metadata?.uid, metadata?.generation]);
  if (reconcilerState.appliedGateways.get(name) === versionOf(present?.live)) return present?.live;
  // An apply without replicas would reset them. With the version, it cannot overwrite a number that has just changed.
  const isScaledByOthers = !isCanary && desired.gateway?.autoscale === "External";
  const resourceVersion = isScaledByOthers ? present?.live.metadata?.resourceVersion : undefined;
  const metadata = { ...deployment.metadata, ...defined({ resourceVersion }) };
  try {
    const applied = await uncachedWriter(context).apply(RESOURCES.deployments, { ...deployment, metadata });
    reconcilerState.appliedGateways.set(name, versionOf(applied));
    return applied;
  } catch (error) {
    const isRetriedLater = isScaledByOthers && RheaError.from(error).code === "KUBE_CONFLICT";
    if (isRetriedLater) return present?.live;
    throw error;
  }
}
