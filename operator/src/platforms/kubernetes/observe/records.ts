/**
 * Builds the planner's records of stores and PD members from their pods, claims, RheaStores and entries in the
 * placement driver (PD).
 */
import { defined } from "../../../defined.js";
import { rheaContainer, rheaContainerStatus, type PersistentVolumeClaim, type Pod } from "../../../kube/index.js";
import {
  EXIT_DISK_LOST,
  type MemberRecord,
  type PdRecord,
  type PdView,
  type ProcessState,
  type StoreRecord,
} from "../../../plan/index.js";
import {
  INITIALISED_ANNOTATION,
  POD_SETTINGS_ANNOTATION,
  CREATED_EMPTY_ANNOTATION,
  NEXT_ORDINAL_ANNOTATION,
  allowedHostsOf,
  describeDifference,
  joinsOthers,
  ordinalOf,
  parsePodSettings,
  serviceName,
  type Component,
} from "../../../specs/index.js";
import { isOwnedByPredecessor, type ClusterObjects } from "./cluster-objects.js";
import type { Caches } from "../deps.js";
import { hostOf } from "./member-node.js";
import { claimsOf, outdatedStorageOf, volumesOf } from "./member-volumes.js";
import type { ContainerRun } from "../reconciler-state.js";
import { outdatedPullSettings } from "./pending.js";
import { processState } from "./process-state.js";
import type { Times } from "../times.js";
import { imageForPods } from "./cluster-image.js";
import { isRheaReady } from "./readiness.js";
import { describeWrongIdentity } from "./restored-pods.js";
import { observeRevisions } from "./revisions.js";
import { volumeConstraints } from "./volume-nodes.js";

export interface RecordSources {
  readonly objects: ClusterObjects;
  readonly caches: Caches;
  readonly times: Times;
  readonly runs: Map<string, ContainerRun>;
  readonly goneNodes: Map<string, number>;
  readonly view: PdView | undefined;
}

/** Lists stores by ordinal. A store exists while it has a RheaStore, a claim, a pod or an entry in PD. */
export function storeRecords(sources: RecordSources): readonly StoreRecord[] {
  const { objects, view } = sources;
  const known = (view?.stores ?? []).filter(({ state }) => state !== "tombstone").map(({ name }) => name);
  return members(sources, "store", [...objects.records.keys(), ...known]).map((member): StoreRecord => {
    const { spec, metadata } = objects.records.get(member.name) ?? {};
    const pd = view?.stores.find(({ name, state }) => name === member.name && state !== "tombstone");
    return {
      ...member,
      ...defined({
        createdMs: sources.times.since(metadata?.creationTimestamp),
        outdatedStorage: outdatedStorageOf(objects, member.name),
      }),
      drainedByOperator: pd?.state === "draining" && pd.drainOrigin === "operator",
      wantsDrain: spec?.drain === true,
      removeFirst: spec?.removeFirst === true,
      wasCreatedEmpty: claimsOf(objects, "store", member.name).every(
        (claim) => claim.metadata?.annotations?.[CREATED_EMPTY_ANNOTATION] === objects.identity.uid,
      ),
    };
  });
}

/** Lists PD members by ordinal. One with an id in the status has served, even if all its objects are gone. */
export function pdRecords(sources: RecordSources): readonly PdRecord[] {
  const { objects, view } = sources;
  const reported = (objects.object.status?.pd?.list ?? []).filter(({ id }) => id !== undefined).map(({ name }) => name);
  return members(sources, "pd", view === undefined ? reported : view.members.map(({ name }) => name)).map((member) => {
    const pod = objects.pods.pd.get(member.name);
    return pod !== undefined && joinsOthers(pod) ? { ...member, joins: true } : member;
  });
}

/** Returns the lowest ordinal that is not known to have been used. */
export function nextOrdinal({ objects, caches, view }: RecordSources, component: Component): number {
  const { identity } = objects;
  const service = caches.services.store.get(`${identity.namespace}/${serviceName(identity, component)}`);
  const remembered = Number(service?.metadata?.annotations?.[NEXT_ORDINAL_ANNOTATION] ?? 0);
  // The Service may have been deleted. Removed stores leave tombstones in PD, but removed PD members need the status.
  const reported = component === "pd" ? (objects.object.status?.pd?.nextOrdinal ?? 0) : 0;
  const names = [
    ...objects.pods[component].keys(),
    ...[...objects.claims[component].keys(), ...objects.awaitingGc].map(memberOfClaim),
    ...(component === "store" ? [...objects.records.keys()] : []),
    ...(component === "store" ? (view?.stores ?? []) : (view?.members ?? [])).map(({ name }) => name),
  ];
  const used = names.flatMap((name) => ordinalOf(identity, component, name) ?? []);
  return Math.max(reported, Number.isSafeInteger(remembered) ? remembered : 0, ...used.map((ordinal) => ordinal + 1));
}

function members(sources: RecordSources, component: Component, others: readonly string[]): readonly MemberRecord[] {
  const { objects } = sources;
  const names = new Set([
    ...others,
    ...[...objects.pods[component]]
      .filter(([, pod]) => !isOwnedByPredecessor(pod, objects.identity.uid))
      .map(([name]) => name),
    ...[...objects.claims[component].keys()].map(memberOfClaim),
  ]);
  return [...names]
    .flatMap((name) => {
      const ordinal = ordinalOf(objects.identity, component, name);
      return ordinal === undefined ? [] : [memberRecord(sources, component, name, ordinal)];
    })
    .sort((a, b) => a.ordinal - b.ordinal);
}

/** The member whose claim has this name; other names stay as they are. */
export function memberOfClaim(name: string): string {
  return name.replace(/^(data|log)-/, "");
}

function memberRecord(sources: RecordSources, component: Component, name: string, ordinal: number): MemberRecord {
  const { objects, caches, times, runs } = sources;
  const pod = objects.pods[component].get(name);
  const claims = claimsOf(objects, component, name);
  const host = hostOf(pod, claims, sources);
  const image = rheaContainer(pod)?.image;
  const constraints = volumeConstraints(
    claims,
    component === "pd" ? objects.desired.pdPod : objects.desired.storePod,
    caches,
    pod,
  );
  const podOutdated = outdated(objects, component, pod);
  const process = processState({
    pod,
    clusterUid: objects.identity.uid,
    claims,
    storageClasses: [...caches.storageclasses.store.values()],
    outdated: podOutdated,
    wrongIdentity: describeWrongIdentity(pod, objects.identity),
    times,
    runs,
  });
  return {
    name,
    ordinal,
    initialised: isInitialised(sources, component, name, pod),
    process,
    directory: directoryOf(claims, volumesOf(objects, component, name).length, process),
    ...defined({ host, allowedHosts: allowedHostsOf(pod) }),
    ...constraints,
    ...observeRevisions(objects, component, name, podOutdated),
    ...(image === undefined ? {} : { image, version: tagOf(image) }),
  };
}

function outdated(objects: ClusterObjects, component: Component, pod: Pod | undefined): string | undefined {
  const image = rheaContainer(pod)?.image;
  if (pod === undefined || image === undefined) return undefined;
  const recorded = parsePodSettings(pod.metadata?.annotations?.[POD_SETTINGS_ANNOTATION]);
  // Without an image in the spec, running pods keep theirs. One that cannot start gets the cluster's.
  const isWaiting = recorded?.["image"] !== undefined && rheaContainerStatus(pod)?.state?.waiting !== undefined;
  const wanted = objects.podSettings[component];
  const difference = describeDifference(
    recorded,
    image,
    isWaiting ? { ...wanted, image: imageForPods(objects) } : wanted,
  );
  return difference ?? outdatedPullSettings(pod, objects.desired);
}

/** Whether there is any evidence that the member has served. If so, an empty volume means a lost disk. */
function isInitialised(
  { objects, view }: RecordSources,
  component: Component,
  name: string,
  pod: Pod | undefined,
): boolean {
  // Check all its claims, because a partly deleted member may have only its log claim left.
  const claims = claimsOf(objects, component, name);
  if (claims.some(({ metadata }) => metadata?.annotations?.[INITIALISED_ANNOTATION] === "true")) return true;
  if (component === "store") {
    if (isRheaReady(pod)) return true;
    if (objects.records.get(name)?.status?.initialised === true) return true;
    return view?.stores.some((store) => store.name === name) === true;
  }
  if (view?.members.some((member) => member.name === name && (member.isVoter || member.isLeader)) === true) return true;
  // With a view, readiness does not count: a member that joined after the poll would be classified as removed.
  if (isRheaReady(pod) && view === undefined) return true;
  const reported = objects.object.status?.pd?.list?.find((member) => member.name === name);
  return reported?.id !== undefined;
}

/**
 * A pod keeps its mount even if the claim was force-deleted, so such a volume is `terminating`, unless the process
 * exited for lost data. For a claim in phase Lost, only a running process proves that the disk exists.
 */
function directoryOf(
  claims: readonly PersistentVolumeClaim[],
  wanted: number,
  process: ProcessState,
): MemberRecord["directory"] {
  const isLost = claims.some(({ status }) => status?.phase === "Lost");
  if (!isLost && claims.some(({ metadata }) => metadata?.deletionTimestamp !== undefined)) return "terminating";
  const isAbsent = claims.length < wanted;
  if (!isAbsent && !isLost) return "present";
  const isBetweenRuns =
    process.kind === "exited" && process.restartsByItself === true && process.code !== EXIT_DISK_LOST;
  return process.kind === "running" || (isAbsent && isBetweenRuns) ? "terminating" : "missing";
}

/** The tag of an image reference, or the digest where there is none. */
function tagOf(image: string): string {
  const [reference = "", digest] = image.split("@", 2);
  const tag = /:([^:/]+)$/.exec(reference)?.[1];
  return tag ?? digest ?? "latest";
}
