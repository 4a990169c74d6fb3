/** Observes the gateways for the rollout and the autoscaler. It writes nothing. */
import { RheaError } from "@rhea/common";
import { defined } from "../../../defined.js";
import { RESOURCES, isQuotaRefusal, type Deployment, type Pod } from "../../../kube/index.js";
import type { Blocked, GatewayDeployment, GatewayPod, Observed } from "../../../plan/index.js";
import {
  CANARY_LABEL,
  POD_SETTINGS_ANNOTATION,
  buildGatewayTemplate,
  canaryName,
  gatewayName,
  parsePodSettings,
  type RecordedGateway,
} from "../../../specs/index.js";
import type { Caches, PlatformDeps } from "../deps.js";
import { failedWrite, isRejection } from "../execute/refusals.js";
import { isForeign, isOwnedByPredecessor, type ClusterObjects } from "../observe/cluster-objects.js";
import { processState } from "../observe/process-state.js";
import type { ReconcilerState } from "../reconciler-state.js";
import type { Times } from "../times.js";
import { loadOf, pollGateways } from "./load.js";
import { TIMEOUT_MS, findUncached, gatewayPods } from "./objects.js";
import { gatewayRevisionOf, recordOf, wantedGatewaySettings } from "./revisions.js";
import { describeExit, lacksQuotaSince, problemOf } from "./status.js";

export interface LiveDeployment extends RecordedGateway {
  readonly live: Deployment;
}

/** Each is undefined if it does not exist, or is not this cluster's. */
export interface GatewayDeployments {
  readonly main: LiveDeployment | undefined;
  readonly canary: LiveDeployment | undefined;
}

export interface GatewayObjects {
  /** Absent without `spec.gateway`, and if they could not be read. */
  readonly deployments?: GatewayDeployments;
  /** Why they could not be read, or why the spec's pod has failed its dry run. */
  readonly blocked: readonly Blocked[];
}

/** Makes the calls that {@link observeGateways} needs. None of their failures holds up the members. */
export async function readGateways(
  deps: PlatformDeps,
  objects: ClusterObjects,
  state: ReconcilerState,
): Promise<GatewayObjects> {
  const { identity, desired } = objects;
  if (desired.gateway === undefined) return { blocked: [] };
  const read = async (name: string): Promise<LiveDeployment | undefined> => {
    const live = await findUncached(deps, identity, RESOURCES.deployments, name);
    if (live === undefined || isForeign(live, identity.name) || isOwnedByPredecessor(live, identity.uid))
      return undefined;
    return { live, ...recordOf(live, objects) };
  };
  try {
    const [main, canary] = await Promise.all([read(gatewayName(identity)), read(canaryName(identity))]);
    const wanted = wantedGatewaySettings(objects);
    const hasSpec = (each?: LiveDeployment) => each && gatewayRevisionOf(each.settings, wanted).outdated === undefined;
    const isRollingOut = canary !== undefined || (main !== undefined && !isRolledOut(main.live));
    const needsLoad = isRollingOut || typeof desired.gateway.autoscale === "object";
    await pollGateways(deps, needsLoad ? gatewayPods(deps.caches, identity) : [], state);
    const isUntried = hasSpec(main) === false && hasSpec(canary) !== true;
    return { deployments: { main, canary }, blocked: isUntried ? await dryRun(deps, objects) : [] };
  } catch (thrown) {
    const { code, message } = RheaError.from(thrown);
    return { blocked: [failedWrite(gatewayName(identity), `its Deployment cannot be read: ${message}`, code)] };
  }
}

/** Neither a full quota nor a failed call is a fault of the revision, and a canary stops no old pod. */
async function dryRun({ kube }: PlatformDeps, objects: ClusterObjects): Promise<readonly Blocked[]> {
  const { identity } = objects;
  try {
    const template = buildGatewayTemplate(identity, wantedGatewaySettings(objects), []);
    const metadata = { ...template.metadata, namespace: identity.namespace, name: canaryName(identity) };
    const pod = { apiVersion: "v1", kind: "Pod", ...template, metadata };
    await kube.create(RESOURCES.pods, pod, { isDryRun: true, isStrict: true, timeoutMs: TIMEOUT_MS });
    return [];
  } catch (thrown) {
    const { code, message } = RheaError.from(thrown);
    if (!isRejection({ code }) || isQuotaRefusal(message)) return [];
    return [
      failedWrite(
        gatewayName(identity),
        `no gateway is restarted until its successor passes a dry run: ${message}`,
        code,
      ),
    ];
  }
}

export function observeGateways(
  caches: Pick<Caches, "pods" | "nodes">,
  objects: ClusterObjects,
  { deployments, blocked }: GatewayObjects,
  state: ReconcilerState,
  times: Times,
): Pick<Observed, "gateways"> {
  const { identity, desired } = objects;
  if (desired.gateway === undefined) return {};
  if (deployments === undefined) return { gateways: "unknown" };
  const { main, canary } = deployments;
  if (main === undefined) return {};
  const wanted = wantedGatewaySettings(objects);
  const pods = gatewayPods(caches, identity);
  const observeDeployment = ({ live, settings }: LiveDeployment, isCanary: boolean): GatewayDeployment => {
    const own = pods.filter(({ metadata }) => (metadata?.labels?.[CANARY_LABEL] !== undefined) === isCanary);
    return {
      revision: gatewayRevisionOf(settings, wanted),
      replicas: live.spec?.replicas ?? 0,
      readyReplicas: live.status?.readyReplicas ?? 0,
      isRolledOut: isRolledOut(live),
      ...defined({ problem: problemOf(live, own), lacksQuotaSinceMs: times.since(lacksQuotaSince(live)) }),
    };
  };
  const observePod = (pod: Pod): GatewayPod => {
    const { name = "", uid = "", annotations } = pod.metadata ?? {};
    const settings = parsePodSettings(annotations?.[POD_SETTINGS_ANNOTATION]);
    const unused = { claims: [], storageClasses: [], outdated: undefined, runs: new Map() };
    return {
      name,
      process: processState({ ...unused, pod, clusterUid: identity.uid, times }),
      ...defined({
        revision: settings && gatewayRevisionOf(settings, wanted),
        lastExit: describeExit(pod),
        zone: caches.nodes.store.get(pod.spec?.nodeName ?? "")?.metadata?.labels?.["topology.kubernetes.io/zone"],
        load: loadOf(state.gatewayReadings.get(uid)),
      }),
    };
  };
  return {
    gateways: {
      name: gatewayName(identity),
      canaryName: canaryName(identity),
      main: observeDeployment(main, false),
      ...defined({ canary: canary && observeDeployment(canary, true) }),
      pods: pods.map(observePod),
      isRejected: blocked.length > 0,
    },
  };
}

function isRolledOut({ metadata, status }: Deployment): boolean {
  const { observedGeneration, replicas = 0, updatedReplicas = 0 } = status ?? {};
  return observedGeneration === metadata?.generation && updatedReplicas === replicas;
}
