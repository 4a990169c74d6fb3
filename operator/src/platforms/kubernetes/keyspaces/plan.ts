/** Decides the next step for one RheaKeyspace. Pure. */
import { KeyspaceState, type KeyspaceChange, type KeyspaceInfo } from "@rhea/client";
import { weightOf } from "@rhea/proto";
import { clusterNamespaceOf, namespaceProblem, reservedNameProblem } from "../../../api/index.js";
import { defined } from "../../../defined.js";
import { KEYSPACE_FINALIZER, KEYSPACE_ID_ANNOTATION } from "../../../specs/index.js";
import { keyspaceSettings } from "../../keyspace-settings.js";
import {
  ownerText,
  verdict,
  type ClusterFacts,
  type ObservedKeyspace,
  type RheaKeyspaceObject,
  type Step,
  type Verdict,
} from "./observed.js";
import { checkClientFields, clientChanges } from "./plan-clients.js";
import { obstacleOf, planSecrets, planUpkeep } from "./plan-secrets.js";

/** Returns the next step, or how things stand when there is none. */
export function planKeyspace(seen: ObservedKeyspace): Step | Verdict {
  const next = seen.object.metadata?.deletionTimestamp === undefined ? planLife(seen) : planDeletion(seen);
  if (next.kind === "verdict" || next.kind === "release" || seen.cluster?.isPaused !== true) return next;
  return verdict(
    "ClusterPaused",
    `a change waits until the mode of RheaCluster ${seen.object.spec.clusterName} is Reconcile`,
  );
}

function planLife(seen: ObservedKeyspace): Step | Verdict {
  const { object, cluster } = seen;
  const reserved = reservedNameProblem(object);
  if (reserved !== undefined) return verdict("NameReserved", reserved);
  const namespace = clusterNamespaceOf(object);
  if (!seen.isClusterWatched)
    return verdict(
      "ClusterNotWatched",
      `the operator does not watch namespace ${namespace}: add it to watchNamespaces`,
    );
  const named = `RheaCluster ${seen.object.spec.clusterName}`;
  if (cluster === undefined)
    return verdict("ClusterNotFound", `${named} does not exist in namespace ${namespace}, or is being deleted`);
  const refusal = namespaceProblem(object, cluster.allowedNamespaces);
  if (refusal !== undefined) return planRevocation(seen, refusal) ?? verdict("NamespaceNotAllowed", refusal);
  if (!cluster.isEtcdEnabled)
    return verdict("EtcdDisabled", `${named} serves no keyspaces: set its spec.etcd.enabled to true`);
  if (cluster.isRestoring) return verdict("ClusterRestoring", `${named} is being restored`);
  if (cluster.trust === "") return verdict("Preparing", `${named} has no CA yet`);
  const next = planKeyspaceItself(seen, cluster);
  // Certificates expire and the cluster's CA changes, whatever is the matter with the keyspace.
  return next.kind === "verdict" ? (planUpkeep(seen, cluster) ?? next) : next;
}

/** Revokes the access that a namespace had while it was allowed. The keyspace's owner shows that it had any: a tenant can edit the object. */
function planRevocation({ object, answer }: ObservedKeyspace, refusal: string): Step | Verdict | undefined {
  if (answer.kind === "unknown")
    return isHeld(object)
      ? verdict("NoAnswer", `${refusal}; its certificates may not be revoked yet: ${answer.why}`)
      : undefined;
  if (answer.kind === "absent" || answer.info.state !== KeyspaceState.KEYSPACE_SERVING) return undefined;
  return answer.info.owner === "" ? undefined : revoke(answer.info);
}

function revoke(keyspace: KeyspaceInfo): Step {
  return { kind: "configure", keyspace, change: { owner: "", clientCas: { certificates: [] }, passwordLogin: false } };
}

function planKeyspaceItself(seen: ObservedKeyspace, cluster: ClusterFacts): Step | Verdict {
  const { object, answer } = seen;
  if (answer.kind === "unknown") return verdict("NoAnswer", answer.why);
  const noted = object.metadata?.annotations?.[KEYSPACE_ID_ANNOTATION];
  const known = noted ?? object.status?.id?.toString();
  const hold: Step | undefined = isHeld(object) ? undefined : { kind: "hold", id: undefined };
  if (answer.kind === "absent" || answer.info.state === KeyspaceState.KEYSPACE_DELETING) {
    if (known !== undefined) return missing(object, known);
    if (answer.kind === "found") return verdict("Preparing", "an earlier keyspace of this name is being deleted");
    return obstacleOf(seen) ?? hold ?? restoring(object) ?? { kind: "create", settings: keyspaceSettings(object.spec) };
  }
  const { info } = answer;
  if (known !== undefined && known !== String(info.id))
    return isRestoredCopy(object, cluster, info) ? { kind: "hold", id: info.id } : replaced(object, known, info);
  if (info.state === KeyspaceState.KEYSPACE_LOADING && info.owner === ownerText(object) && known === undefined)
    return restoring(object) ?? { kind: "delete", keyspace: info }; // restoreFrom was removed halfway
  if (info.state === KeyspaceState.KEYSPACE_LOADING)
    return verdict("Loading", "the keyspace is adopted when its import or restore has ended");
  if (object.status?.id !== info.id) return obstacleOf(seen) ?? hold ?? { kind: "record", info };
  if (hold !== undefined || noted === undefined) return { kind: "hold", id: info.id };
  return (
    planSettings(seen, info) ??
    planSecrets(seen, cluster) ??
    planWeight(object, info) ??
    checkClientFields(object.spec, info) ??
    judge(info, cluster)
  );
}

/** On this verdict, restore.ts runs the restore pod. */
function restoring({ spec }: RheaKeyspaceObject): Verdict | undefined {
  return spec.restoreFrom && verdict("Restoring", "the keyspace is being restored from a backup");
}

/** A restore gives a keyspace a new ID and keeps its owner. After the loss of a namespace, the owner's UID is new too. */
function isRestoredCopy(object: RheaKeyspaceObject, cluster: ClusterFacts, { owner, state }: KeyspaceInfo): boolean {
  if (state !== KeyspaceState.KEYSPACE_SERVING) return false;
  const withoutUid = ownerText({ ...object, metadata: { ...object.metadata, uid: "" } });
  return owner === ownerText(object) || (cluster.hasRestoreFrom && owner.startsWith(withoutUid));
}

function isHeld({ metadata }: RheaKeyspaceObject): boolean {
  return metadata?.finalizers?.includes(KEYSPACE_FINALIZER) === true;
}

function missing({ spec }: RheaKeyspaceObject, known: string): Verdict {
  const advice = `restore it; or, to get an empty one, delete this object and create it again without the annotation ${KEYSPACE_ID_ANNOTATION}`;
  return verdict("KeyspaceMissing", `keyspace ${known} is no longer in RheaCluster ${spec.clusterName}: ${advice}`);
}

function replaced({ metadata }: RheaKeyspaceObject, known: string, { id }: KeyspaceInfo): Verdict {
  const command = `kubectl annotate -n ${metadata?.namespace ?? ""} rheakeyspace ${metadata?.name ?? ""} --overwrite ${KEYSPACE_ID_ANNOTATION}=${id}`;
  return verdict(
    "KeyspaceReplaced",
    `the keyspace of this name has the ID ${id}, not ${known}; to adopt it: ${command}`,
  );
}

function planSettings(seen: ObservedKeyspace, info: KeyspaceInfo): Step | undefined {
  const { quotaBytes, historyMs } = keyspaceSettings(seen.object.spec);
  const owner = ownerText(seen.object);
  const change: KeyspaceChange = defined({
    owner: owner === info.owner ? undefined : owner,
    quotaBytes: quotaBytes === info.settings?.quotaBytes ? undefined : quotaBytes,
    historyMs: historyMs === info.settings?.historyMs ? undefined : historyMs,
    ...clientChanges(seen, info),
  });
  return Object.keys(change).length === 0 ? undefined : { kind: "configure", keyspace: info, change };
}

/** Planned last, so that a cluster without weights still gets the other settings and the certificates. Such a cluster reports no weight. */
function planWeight({ spec }: RheaKeyspaceObject, info: KeyspaceInfo): Step | Verdict | undefined {
  const weight = weightOf(spec);
  if (weight === weightOf(info.settings)) return undefined;
  if (typeof info.settings?.weight === "number") return { kind: "configure", keyspace: info, change: { weight } };
  return verdict(
    "WeightUnsupported",
    `the version of RheaCluster ${spec.clusterName} does not support weights: upgrade it, or remove spec.weight`,
  );
}

function casOf({ settings }: KeyspaceInfo): readonly Uint8Array[] {
  return settings?.clientCas?.certificates ?? [];
}

function judge(info: KeyspaceInfo, cluster: ClusterFacts): Verdict {
  if (!cluster.hasEndpoint)
    return verdict("NoEndpoints", "no store that is ready serves keyspaces yet: see the RheaCluster's status");
  if (!info.isOutOfSpace) return verdict("Ready", `served at ${cluster.url}`);
  return verdict(
    "OutOfSpace",
    "the keyspace has reached its quota and refuses writes: raise spec.quota, or delete keys and compact",
  );
}

function planDeletion(seen: ObservedKeyspace): Step | Verdict {
  const { object, cluster, answer } = seen;
  if (!isHeld(object)) return verdict("Preparing", "it is being deleted");
  if (reservedNameProblem(object) !== undefined) return { kind: "release" };
  if (cluster === undefined) {
    const warning = `RheaCluster ${object.spec.clusterName} is ${seen.isClusterWatched ? "gone" : "not watched"}: if its volumes are kept, they keep the keyspace and its trust in this CA`;
    return { kind: "release", warning };
  }
  if (answer.kind === "unknown") return verdict("NoAnswer", answer.why);
  if (answer.kind === "absent") return { kind: "release" };
  const refusal = namespaceProblem(object, cluster.allowedNamespaces);
  if (refusal !== undefined) {
    const warning = `keyspace ${answer.info.name} keeps its data, because the cluster no longer allows this namespace`;
    return planRevocation(seen, refusal) ?? { kind: "release", warning };
  }
  const { info } = answer;
  // The annotation is no proof: it comes along with a copied manifest.
  const isOurs = info.id === object.status?.id || info.owner === ownerText(object);
  if (!isOurs || info.state === KeyspaceState.KEYSPACE_DELETING) return { kind: "release" };
  if (
    object.spec.deletionPolicy === "Delete" ||
    (info.state === KeyspaceState.KEYSPACE_LOADING && object.status?.id === undefined)
  )
    return { kind: "delete", keyspace: info };
  if (casOf(info).length === 0 && info.owner === "" && info.settings?.passwordLogin !== true)
    return { kind: "release" };
  return revoke(info);
}
