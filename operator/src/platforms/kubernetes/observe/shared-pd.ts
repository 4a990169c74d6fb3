/**
 * Observes a shared placement driver (PD) from the caches. A host cluster runs it, and guest clusters use it in place
 * of their own.
 */
import { caFileOf } from "../../../certificates/index.js";
import type { Observed } from "../../../plan/index.js";
import { CLUSTER_LABEL, caSecretName, clientSecretName, pdTrustSecretName, secretTexts } from "../../../specs/index.js";
import type { ClusterObjects } from "./cluster-objects.js";
import type { Caches, PlatformDeps } from "../deps.js";
import { incompatibilityOf, nameOf } from "./guests-of.js";
import type { GuestRegistration } from "../reconciler-state.js";

type Deps = Pick<PlatformDeps, "caches" | "reconcilerStates">;

/** What the plan has to know of a shared PD. */
export function observeSharedPd(deps: Deps, objects: ClusterObjects): Pick<Observed, "host" | "guests"> {
  const { identity, object } = objects;
  if (identity.pdCluster !== undefined) {
    const blocker = blockerOf(deps, objects);
    return { host: { name: identity.pdCluster, ...(blocker === undefined ? {} : { blocker }) } };
  }
  const isHostDeleted = object.metadata?.deletionTimestamp !== undefined;
  const hasPods = (name: string) =>
    [...deps.caches.pods.store.values()].some(
      ({ metadata }) => metadata?.namespace === identity.namespace && metadata.labels?.[CLUSTER_LABEL] === name,
    );
  const needing = objects.guests.filter(
    (guest) => isHostDeleted || guest.spec.suspend !== true || hasPods(nameOf(guest)),
  );
  return needing.length === 0 ? {} : { guests: { names: needing.map(nameOf), isHostDeleted } };
}

function blockerOf(deps: Deps, objects: ClusterObjects): string | undefined {
  const { identity, object } = objects;
  const host = deps.caches.rheaclusters.store.get(`${identity.namespace}/${identity.pdCluster ?? ""}`);
  if (host === undefined) return "does not exist in this namespace: create it";
  const known = registrationOf(deps, objects);
  const { mode = "Reconcile" } = host.spec;
  const isPaused = mode !== "Reconcile" && known === undefined;
  return (
    incompatibilityOf(host, object) ??
    known?.refusal ??
    (isPaused ? `is in mode ${mode}: it admits no guest until it is Reconcile` : undefined)
  );
}

/** The guest's registration in PD, as of the host's last reconcile. */
function registrationOf({ reconcilerStates }: Deps, { identity }: ClusterObjects): GuestRegistration | undefined {
  return reconcilerStates.get(`${identity.namespace}/${identity.pdCluster ?? ""}`)?.guests?.get(identity.clusterId);
}

function secretText({ secrets }: Pick<Caches, "secrets">, namespace: string, name: string, key: string): string {
  return Buffer.from(secrets.store.get(`${namespace}/${name}`)?.data?.[key] ?? "", "base64").toString("utf8");
}

/** A cluster's CA file, with its current, next and previous CAs; empty while it has none. */
export function authoritiesOf(
  { secrets }: Pick<Caches, "secrets">,
  { identity }: ClusterObjects,
  additionalCas?: string,
): string {
  const secret = secrets.store.get(`${identity.namespace}/${caSecretName(identity)}`);
  return caFileOf(secretTexts(secret ?? {}), additionalCas);
}

/** The CAs with which a guest verifies PD, in PEM: those in the host's client Secret, or else the guest's last copy. */
export function pdTrustOf(caches: Pick<Caches, "secrets">, { identity }: ClusterObjects): string | undefined {
  const { namespace, pdCluster } = identity;
  if (pdCluster === undefined) return undefined;
  const ofHost = secretText(caches, namespace, clientSecretName({ name: pdCluster }), "ca.crt");
  return ofHost || secretText(caches, namespace, pdTrustSecretName(identity), "ca.crt");
}

/**
 * The trust bundles outside this cluster that a CA rotation must reach first: PD's for a guest, and the guests' for a
 * host.
 */
export function externalTrustBundles(
  deps: Deps,
  objects: ClusterObjects,
): { readonly owner: string; readonly pem: string }[] {
  const { namespace, pdCluster } = objects.identity;
  if (pdCluster !== undefined)
    return [{ owner: `the PD of ${pdCluster}`, pem: registrationOf(deps, objects)?.authorities ?? "" }];
  return objects.guests
    .map(nameOf)
    .map((name) => ({
      owner: `guest ${name}`,
      pem: secretText(deps.caches, namespace, pdTrustSecretName({ name }), "ca.crt"),
    }))
    .filter(({ pem }) => pem !== "");
}
