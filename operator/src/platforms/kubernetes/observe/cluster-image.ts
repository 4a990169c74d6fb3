/**
 * The image of a cluster. Once the cluster has served, only its spec changes that, and the operator's default image
 * does not.
 */
import { rheaContainer, type Pod } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import { INITIALISED_ANNOTATION, POD_SETTINGS_ANNOTATION, parsePodSettings } from "../../../specs/index.js";
import type { ClusterObjects } from "./cluster-objects.js";
import { isRheaReady } from "./readiness.js";

/**
 * The image for a new pod. A new cluster on a shared PD starts with that PD's image, since stores must not be newer
 * than PD.
 */
export function imageForPods(objects: ClusterObjects): string {
  const { desired, claims, object, pdPods, defaultImage } = objects;
  if (desired.image !== undefined) return desired.image;
  const hasServed =
    podsOf(objects).some(isRheaReady) ||
    object.status?.pd?.list?.some(({ id }) => id !== undefined) === true ||
    [...claims.pd.values(), ...claims.store.values()].some(
      ({ metadata }) => metadata?.annotations?.[INITIALISED_ANNOTATION] === "true",
    );
  const [ofPd] = imagesOf([...pdPods.values()].filter(isRheaReady));
  return (hasServed ? currentImage(objects) : undefined) ?? ofPd ?? defaultImage;
}

/**
 * The value of `status.image`, which keeps it while there are no pods. A rollout changes it once no pod has the
 * previous image. Without a status, or if the spec no longer names an image, PD's image takes precedence.
 */
export function currentImage(objects: ClusterObjects): string | undefined {
  const pds = [...objects.pods.pd.values()];
  const ofPd = imagesOf(pds);
  if (objects.desired.image === undefined && ofPd.length === 1 && pds.some(isRheaReady)) return ofPd[0];
  const pods = podsOf(objects);
  const images = imagesOf(pods);
  const recorded = objects.object.status?.image;
  if (recorded !== undefined && images.includes(recorded)) return recorded;
  return imagesOf(pods.filter(isRheaReady))[0] ?? recorded ?? images[0];
}

/** Reports pods with different images that no rollout is going to align. */
export function reportMixedImages(objects: ClusterObjects): readonly Blocked[] {
  const images = imagesOf(podsOf(objects));
  if (objects.desired.image !== undefined || images.length <= 1) return [];
  const reason = `its pods run different images (${images.toSorted().join(", ")}): set spec.version or spec.image to roll one out`;
  return [{ object: "cluster", reason }];
}

function podsOf({ pods }: ClusterObjects): readonly Pod[] {
  return [...pods.pd.values(), ...pods.store.values()];
}

/** The distinct images as the operator requested them, before any webhook substituted a mirror or a digest. */
function imagesOf(pods: readonly Pod[]): readonly string[] {
  const requested = pods.flatMap(
    (pod) => parsePodSettings(pod.metadata?.annotations?.[POD_SETTINGS_ANNOTATION])?.["image"] ?? [],
  );
  return [...new Set(requested.length > 0 ? requested : pods.flatMap((pod) => rheaContainer(pod)?.image ?? []))];
}
