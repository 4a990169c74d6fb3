/**
 * Reconciles one RheaUser: copies its files into the team's Secret, and writes its status. It calls the API server only
 * if one of them differs. There is no finalizer: the cluster's reconciler removes a user whose object is gone.
 */
import { RheaError } from "@rhea/common";
import {
  API_VERSION,
  USER_KIND,
  clusterNamespaceOf,
  quantityBytes,
  roundedQuantity,
  type MetadataSpec,
  type RheaUserStatus,
} from "../../../api/index.js";
import { defined } from "../../../defined.js";
import { RESOURCES, keyOf, isNamespaceTerminating, type Secret } from "../../../kube/index.js";
import { MANAGED_BY, MANAGER, metadataPatch, withUserMetadata } from "../../../specs/index.js";
import { isReady } from "../../conditions.js";
import type { Caches, PlatformDeps } from "../deps.js";
import { Writer, abortsReconcile } from "../execute/writer.js";
import { liveCluster } from "../observe/cluster-objects.js";
import { describeError } from "../observe/pd-connection.js";
import { healthStatus, type Health } from "../status/kstatus.js";
import { isSubset } from "../subset.js";
import { formatTime } from "../times.js";
import { clusterKeyOf, type TeamDirectory, type UserReport } from "./directory.js";
import { USERS, type RheaUserObject } from "./team-user.js";

/** Label of a team's Secret: the name of its RheaUser. */
export const USER_LABEL = "rheakv.io/user";

const WAITING_MS = 1_000;
const RETRY_MS = 15_000;
/** A change of usage by less than both of these is written only after `USAGE_INTERVAL_MS`. */
const SMALL_CHANGE = { ratio: 0.05, bytes: 256 * 1_024 } as const;
const USAGE_INTERVAL_MS = 600_000;
const QUOTA_REASONS = ["NearQuota", "QuotaExceeded"];

export interface UserDeps extends Pick<PlatformDeps, "kube" | "caches" | "clock" | "events" | "isLeader"> {
  readonly teams: TeamDirectory;
  /** Undefined for a namespace that the operator does not watch. */
  readonly cachesOf: (namespace: string) => Caches | undefined;
}

export async function reconcileUser(
  deps: UserDeps,
  object: RheaUserObject,
  signal?: AbortSignal,
): Promise<{ readonly requeueAfterMs?: number }> {
  const { uid, generation, deletionTimestamp } = object.metadata ?? {};
  if (deletionTimestamp !== undefined) return {};
  const { namespace = "", name } = keyOf(object);
  const key = clusterKeyOf(object);
  const writer = new Writer({ kube: deps.kube, isLeader: deps.isLeader }, key, signal);
  const write = async (health: Health, report?: UserReport) => {
    const status = userStatus(object, health, report, deps.clock.wallMs());
    if (status === undefined) return {};
    await writer.applyStatus(USERS, { metadata: { namespace, name }, status });
    recordQuotaEvent(deps, object, health);
    return {};
  };
  const caches = deps.cachesOf(clusterNamespaceOf(object));
  if (caches === undefined) {
    const message = `the operator does not watch namespace ${clusterNamespaceOf(object)}: add it to watchNamespaces`;
    return write({ state: "stalled", reason: "ClusterNotWatched", message });
  }
  if (!caches.rheaclusters.hasSynced || !deps.caches.secrets.hasSynced) return { requeueAfterMs: WAITING_MS };
  const cluster = liveCluster(caches, key);
  if (cluster === undefined)
    return write({ state: "waiting", reason: "ClusterNotFound", message: `RheaCluster ${key} does not exist` });
  const report = deps.teams.reportOf(key, `${namespace}/${name}`);
  if (report === undefined || report.uid !== uid || report.generation !== generation) return {}; // the next queues it
  try {
    if (report.source !== undefined) await deliver(deps, writer, object, report.source, cluster.spec.commonMetadata);
  } catch (thrown) {
    if (isNamespaceTerminating(thrown)) return {};
    const error = RheaError.from(thrown);
    if (abortsReconcile(error) || error.code === "KUBE_CONFLICT") throw error;
    const state = error.code === "OPERATION_REFUSED" ? "stalled" : "waiting";
    await write({ state, reason: "SecretNotWritten", message: describeError(error) }, report);
    return { requeueAfterMs: RETRY_MS };
  }
  if (report.isTentative && isReady(object.status) && object.status?.observedGeneration === generation) return {};
  await write(report.health, report);
  return report.usage === undefined ? {} : { requeueAfterMs: USAGE_INTERVAL_MS };
}

/** Records an Event when the status first says that the user nears or exceeds its quota. */
function recordQuotaEvent({ events }: UserDeps, object: RheaUserObject, { reason, message }: Health): void {
  if (!QUOTA_REASONS.includes(reason) || readyReasonOf(object) === reason) return;
  events.record({ regarding: object, type: "Warning", reason, action: "Measure", note: message });
}

const readyReasonOf = ({ status }: RheaUserObject) => status?.conditions?.find(({ type }) => type === "Ready")?.reason;

const secretNameOf = ({ metadata }: RheaUserObject) => `${metadata?.name ?? ""}-rhea`;

/**
 * Throws OPERATION_REFUSED if the name is taken. A Secret without an owner, as a backup tool restores it, is adopted.
 */
async function deliver(
  { kube, caches }: UserDeps,
  writer: Writer,
  object: RheaUserObject,
  { data = {} }: Secret,
  commonMetadata: MetadataSpec | undefined,
): Promise<void> {
  const { namespace = "", name: user = "", uid = "" } = object.metadata ?? {};
  const key = { namespace, name: secretNameOf(object) };
  const ownerReferences = [{ apiVersion: API_VERSION, kind: USER_KIND, name: user, uid, controller: true }];
  const labels = { [MANAGED_BY]: MANAGER, [USER_LABEL]: user };
  const metadata = withUserMetadata({ ...key, labels, ownerReferences }, commonMetadata);
  const isCurrent = (secret: Secret | undefined) =>
    isSubset({ data, metadata }, secret) && metadataPatch(metadata, secret?.metadata) === undefined;
  if (isCurrent(caches.secrets.store.get(`${namespace}/${key.name}`))) return;
  const live = await kube.find(RESOURCES.secrets, key);
  if (live === undefined) return writer.create(RESOURCES.secrets, { metadata, type: "Opaque", data });
  const owner = live.metadata?.ownerReferences?.find(({ controller }) => controller === true);
  if (
    !(owner === undefined ? isSubset(labels, live.metadata?.labels) : owner.kind === USER_KIND && owner.name === user)
  )
    throw new RheaError(
      "OPERATION_REFUSED",
      `Secret ${key.name} belongs to something else: delete it, or rename the RheaUser`,
    );
  if (isCurrent(live)) return;
  await writer.patch(RESOURCES.secrets, live, {
    data,
    metadata: { ...metadataPatch(metadata, live.metadata), ownerReferences },
  });
}

/** Undefined where the live status will do. */
function userStatus(
  object: RheaUserObject,
  health: Health,
  report: UserReport | undefined,
  wallMs: number,
): RheaUserStatus | undefined {
  const { status: live = {} } = object;
  const { user, usage } = report ?? {};
  const now = formatTime(wallMs);
  const state = {
    ...healthStatus(object, health, now),
    ...(user && { userName: user.name, secretName: secretNameOf(object), quota: user.quota }),
  };
  const isSame = isSubset(state, live) && live.userName === user?.name;
  const { keys, size, measuredAt } = live;
  if (usage === undefined) return isSame ? undefined : { ...state, ...(user && defined({ keys, size, measuredAt })) };
  const figures = { keys: usage.keys, size: roundedQuantity(usage.bytes) };
  const change = Math.abs(quantityBytes(figures.size) - quantityBytes(size ?? ""));
  const canWait =
    change < Math.max(SMALL_CHANGE.bytes, SMALL_CHANGE.ratio * usage.bytes) &&
    (keys === 0) === (usage.keys === 0) &&
    Math.abs(wallMs - Date.parse(measuredAt ?? "")) < USAGE_INTERVAL_MS;
  return isSame && (canWait || isSubset(figures, live)) ? undefined : { ...state, ...figures, measuredAt: now };
}
