/** The informer and the workers of RheaUsers. */
import { PERSON_SIGNER } from "@rhea/common/kubernetes";
import { RESOURCES } from "../../../kube/index.js";
import type { ClusterController, ClusterControllerOptions } from "../controller.js";
import { LAST_APPLIED } from "../null-fields.js";
import { withKind, watchKind } from "../startup/with-kind.js";
import { clusterKeyOf } from "./directory.js";
import { answerRequest } from "./person-signer.js";
import { USER_LABEL, reconcileUser, type UserDeps } from "./reconcile.js";
import { USERS } from "./team-user.js";

/** Workers mostly wait for the API server, where a team's admission webhook can hold one for a long time. */
const WORKERS = 8;
const SIGNERS = 4;

/** Adds RheaUsers to the controller of clusters that `create` makes. Nothing else waits for their CRD. */
export function withUsers(
  options: ClusterControllerOptions & Pick<UserDeps, "cachesOf">,
  create: (options: ClusterControllerOptions) => ClusterController,
): ClusterController {
  const { namespace, shared } = options;
  const { teams } = shared;
  const { queue, informer, createWorkers } = watchKind(options, USERS, ({ kind, object, previous }) => {
    // Removing a null from a manifest changes only the annotation.
    const [now, before] = [object, previous].map((each) => each?.metadata);
    const isSameManifest = now?.annotations?.[LAST_APPLIED] === before?.annotations?.[LAST_APPLIED];
    if (kind !== "updated" || now?.generation !== before?.generation || !isSameManifest)
      shared.notify(clusterKeyOf(object));
    return true;
  });
  teams.watched.set(namespace, { users: informer, queue: (key) => queue.add(key) });
  const clusters = create({
    ...options,
    onChange(resource, { object: { metadata } }) {
      const user = resource === RESOURCES.secrets ? metadata?.labels?.[USER_LABEL] : undefined;
      if (user !== undefined) queue.add(`${metadata?.namespace ?? ""}/${user}`);
    },
  });
  const deps = { ...options, caches: clusters.caches, teams };
  const requests = watchKind(options, RESOURCES.certificateSigningRequests, undefined, {
    fieldSelector: `spec.signerName=${PERSON_SIGNER.name}`,
  });
  const signers = requests.createWorkers(SIGNERS, async (key) => {
    const request = requests.informer.store.get(key);
    // Another controller or operator answers for the RheaUsers of other namespaces.
    const object = informer.store.get(request?.metadata?.annotations?.[PERSON_SIGNER.userAnnotation] ?? "");
    return request === undefined || object === undefined ? {} : answerRequest(deps, request, object);
  });
  let isSigning = false;
  const reconcile = async (key: string, signal: AbortSignal) => {
    const object = informer.store.get(key);
    if (!isSigning && object?.spec.subjects?.some(({ kind }) => kind !== undefined) === true) {
      isSigning = true;
      for (const part of [requests.informer, signers]) part.start();
    }
    return object === undefined ? {} : reconcileUser(deps, object, signal);
  };
  const own = createWorkers(WORKERS, reconcile);
  const workers = {
    start: () => own.start(),
    async close() {
      await own.close(); // first, because they start the others
      await Promise.all([signers.close(), requests.informer.close()]);
    },
  };
  return withKind(options, clusters, { resource: USERS, informer, workers });
}
