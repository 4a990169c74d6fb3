/**
 * Reconciles a host cluster's guests, the other clusters that use its placement driver (PD): their registrations in PD,
 * and the host's finalizer.
 */
import type { Admin, GuestCluster } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { RESOURCES, type KubeObject } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import { caSecretName, annotatedClusterId } from "../../../specs/index.js";
import { gatherObjects, isOwnedByPredecessor, type ClusterObjects } from "../observe/cluster-objects.js";
import { CLUSTERS, type PlatformDeps, type RheaClusterObject } from "../deps.js";
import { SHARED_PD_FINALIZER, nameOf } from "../observe/guests-of.js";
import type { ReconcilerState, GuestRegistration } from "../reconciler-state.js";
import { authoritiesOf } from "../observe/shared-pd.js";
import { attempt, type Writer } from "./writer.js";

const CALL = { timeoutMs: 1_500 } as const;

type Deps = Pick<PlatformDeps, "caches" | "kube" | "settings" | "logger" | "isLeader">;
type GuestAdmin = Pick<Admin, "guests" | "addGuest" | "removeGuest">;

/** Sets the finalizer exactly while there are guests, in every mode. If `isChanged`, the caller requeues. */
export async function syncSharedPdFinalizer(
  { object, guests, identity }: ClusterObjects,
  writer: Pick<Writer, "patch">,
): Promise<{ readonly isChanged: boolean; readonly refused: readonly Blocked[] }> {
  const { finalizers: before = [] } = object.metadata ?? {};
  if (before.includes(SHARED_PD_FINALIZER) === guests.length > 0) return { isChanged: false, refused: [] };
  const finalizers =
    guests.length > 0 ? [...before, SHARED_PD_FINALIZER] : before.filter((one) => one !== SHARED_PD_FINALIZER);
  const refused = await attempt(identity.name, () => writer.patch(CLUSTERS, object, { metadata: { finalizers } }));
  return { isChanged: refused.length === 0, refused };
}

/**
 * Registers and removes guests in PD. Never fails: rejections are saved in `reconcilerState` for the guest's status.
 * Returns whether to retry soon.
 */
export async function syncGuests(
  deps: Deps,
  objects: ClusterObjects,
  reconcilerState: ReconcilerState,
  pd: () => GuestAdmin,
): Promise<boolean> {
  const { identity } = objects;
  // Most clusters never have a guest, and query PD only once.
  if (identity.pdCluster !== undefined || (objects.guests.length === 0 && reconcilerState.guests?.size === 0))
    return false;
  const wanted = objects.guests.map((guest) =>
    gatherObjects(`${identity.namespace}/${nameOf(guest)}`, guest, deps.caches, deps.settings),
  );
  let known: readonly GuestCluster[];
  try {
    known = await pd().guests(CALL);
  } catch {
    return wanted.length > 0;
  }
  const found = new Map<number, GuestRegistration>(
    known.map(({ clusterId, authorities }) => [clusterId, { authorities }]),
  );
  let isBusy = false;
  for (const guest of wanted) {
    const { clusterId } = guest.identity;
    const now = await admit(deps, guest, found.get(clusterId), pd);
    if (now === undefined) isBusy = true;
    else found.set(clusterId, now);
  }
  reconcilerState.guests = found;
  const others = known.filter(({ clusterId }) => !wanted.some((guest) => guest.identity.clusterId === clusterId));
  for (const guest of others) if (guest.origin === "operator") await removeIfGone(deps, objects, guest, pd);
  return isBusy;
}

/** Registers a guest or updates its CAs. Returns the resulting registration, or undefined to retry soon. */
async function admit(
  deps: Deps,
  guest: ClusterObjects,
  known: GuestRegistration | undefined,
  pd: () => GuestAdmin,
): Promise<GuestRegistration | undefined> {
  const { clusterId, name, namespace, uid } = guest.identity;
  const { isEnabled, additionalCas } = guest.desired.tls;
  const ca = deps.caches.secrets.store.get(`${namespace}/${caSecretName(guest.identity)}`);
  if (isEnabled && (ca?.data?.["ca.crt"] === undefined || isOwnedByPredecessor(ca, uid))) return undefined;
  const authorities = isEnabled ? authoritiesOf(deps.caches, guest, additionalCas) : "";
  if (known?.authorities === authorities) return known;
  if (!deps.isLeader()) return undefined;
  // Stores are created only after PD has registered the guest, so an unknown guest with stores means that PD has lost
  // its metadata.
  const hasData = guest.claims.store.size + guest.records.size > 0;
  try {
    await pd().addGuest({ clusterId, name, authorities, hasData, origin: "operator" }, CALL);
    deps.logger.log("info", "guest admitted, or its CAs changed", { cluster: guest.key, clusterId });
    return { authorities };
  } catch (thrown) {
    const { code, message } = RheaError.from(thrown);
    if (code !== "OPERATION_REFUSED" && code !== "INVALID_ARGUMENT") return undefined;
    return { ...known, refusal: `does not admit it: ${message}` };
  }
}

/** A guest stays registered while its volumes exist, so that a recreated RheaCluster can resume. */
async function removeIfGone(
  deps: Deps,
  host: ClusterObjects,
  { clusterId, name }: GuestCluster,
  pd: () => GuestAdmin,
): Promise<void> {
  const { caches, kube, logger } = deps;
  const { namespace } = host.identity;
  const isReferenced = (clusters: Iterable<RheaClusterObject>, claims: Iterable<KubeObject>) =>
    [...clusters].some(({ status }) => status?.clusterId === clusterId) ||
    [...claims].some((claim) => claim.metadata?.namespace === namespace && annotatedClusterId(claim) === clusterId);
  if (isReferenced(caches.rheaclusters.store.values(), caches.persistentvolumeclaims.store.values())) return;
  try {
    // This cannot be undone, and the caches may be late or miss a claim that has lost its labels.
    const clusters = await kube.list(CLUSTERS, { namespace, ...CALL });
    const claims = await kube.list(RESOURCES.persistentVolumeClaims, { namespace, ...CALL });
    if (isReferenced(clusters.items, claims.items) || !deps.isLeader()) return;
    await pd().removeGuest(clusterId, { origin: "operator", ...CALL });
    logger.log("info", "guest removed", { cluster: host.key, guest: name, clusterId });
  } catch (thrown) {
    logger.log("warn", "a guest is not removed yet", {
      cluster: host.key,
      guest: name,
      error: RheaError.from(thrown).message,
    });
  }
}
