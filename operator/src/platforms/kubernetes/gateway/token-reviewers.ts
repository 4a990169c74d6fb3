/**
 * Maintains the subjects of the chart's ClusterRoleBinding for TokenReviews. One binding serves all gateways, because
 * RBAC can restrict a patch to one name but not a creation, and a RheaCluster cannot own a cluster-scoped object.
 */
import { RheaError, retry } from "@rhea/common";
import { RESOURCES, type ClusterRoleBinding } from "../../../kube/index.js";
import { gatewayName, type ClusterIdentity } from "../../../specs/index.js";
import type { PlatformDeps } from "../deps.js";
import { Writer } from "../execute/writer.js";

type Subjects = NonNullable<ClusterRoleBinding["subjects"]>;

const TIMEOUT_MS = 2_000;
/** The reconciles of other clusters write the same object. */
const ATTEMPTS = 5;

/** Adds or removes a cluster's gateway. */
export function setTokenReviewer(deps: PlatformDeps, cluster: ClusterIdentity, isWanted: boolean): Promise<void> {
  const own = { kind: "ServiceAccount", namespace: cluster.namespace, name: gatewayName(cluster) };
  return updateSubjects(deps, (subjects) => [
    ...subjects.filter(({ namespace, name }) => namespace !== own.namespace || name !== own.name),
    ...(isWanted ? [own] : []),
  ]);
}

/**
 * Removes the gateways of deleted clusters. It runs after a deletion and when the operator starts, so that no finalizer
 * is needed. A failure is logged: the subject that stays names a deleted ServiceAccount.
 *
 * @param namespace must be covered by the caches; undefined: all namespaces
 */
export async function pruneTokenReviewers(deps: PlatformDeps, namespace: string | undefined): Promise<void> {
  const hasCluster = (subject: Subjects[number]) =>
    [...deps.caches.rheaclusters.store.values()].some(
      ({ metadata = {} }) =>
        metadata.namespace === subject.namespace && gatewayName({ name: metadata.name ?? "" }) === subject.name,
    );
  // An administrator's own binding may have other subjects.
  const isWatchedGateway = (subject: Subjects[number]) =>
    subject.kind === "ServiceAccount" &&
    subject.name.endsWith(gatewayName({ name: "" })) &&
    (namespace === undefined || subject.namespace === namespace);
  try {
    await updateSubjects(deps, (subjects) =>
      subjects.filter((subject) => !isWatchedGateway(subject) || hasCluster(subject)),
    );
  } catch (error) {
    deps.logger.log("warn", "the TokenReview binding could not be pruned", { error: RheaError.from(error).message });
  }
}

/**
 * Patches the version that it read, and retries after a conflict, so concurrent updates are not lost. `change` must
 * either add or remove subjects, because an unchanged length is taken to mean that nothing changed.
 */
async function updateSubjects(
  { kube, isLeader, settings }: PlatformDeps,
  change: (subjects: Subjects) => Subjects,
): Promise<void> {
  const name = settings.tokenReviewBinding;
  if (name === undefined) return;
  const writer = new Writer({ kube, isLeader }, name, undefined, () => TIMEOUT_MS);
  const update = async (): Promise<void> => {
    const binding = await kube.find(RESOURCES.clusterRoleBindings, { name }, { timeoutMs: TIMEOUT_MS });
    const before = binding?.subjects ?? [];
    const subjects = change(before);
    if (subjects.length === before.length) return;
    if (binding === undefined)
      throw new RheaError("KUBE_NOT_FOUND", `ClusterRoleBinding ${name} does not exist: apply the chart again`);
    await writer.patch(RESOURCES.clusterRoleBindings, binding, { subjects });
  };
  await retry(update, { attempts: ATTEMPTS, isRetryable: ({ code }) => code === "KUBE_CONFLICT" });
}
