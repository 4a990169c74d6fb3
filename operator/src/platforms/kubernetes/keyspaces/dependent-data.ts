/**
 * A deleted RheaKeyspace waits for the RheaData that are deleted with it: they need its certificate to release keys.
 */
import { RheaError } from "@rhea/common";
import { keyOf } from "../../../kube/index.js";
import { DATA, DATA_FINALIZER, type RheaDataObject } from "../data/status.js";
import type { StepContext } from "./execute.js";
import { readiness, type ObservedKeyspace, type Readiness } from "./observed.js";

/** Tools delete objects one by one, so a RheaData that still exists may be next. */
const GRACE_MS = 10_000;
/** A RheaData that cannot finish must not put off the revocation for good. */
const MAX_WAIT_MS = 60_000;

/** Returns the condition to report while the deletion waits. */
export async function waitForData(
  context: Pick<StepContext, "kube" | "limits">,
  { object, lookup, wallMs }: ObservedKeyspace,
): Promise<Readiness | undefined> {
  const deletedAt = object.metadata?.deletionTimestamp;
  if (deletedAt === undefined || lookup.kind !== "found" || object.spec.deletionPolicy === "Delete") return undefined;
  const waitedMs = wallMs - Date.parse(deletedAt);
  const { name, namespace = "" } = keyOf(object);
  const names = (waitedMs < MAX_WAIT_MS ? await listData(context, namespace) : [])
    .filter(({ spec, metadata }) => spec.keyspaceName === name && metadata?.finalizers?.includes(DATA_FINALIZER))
    .filter(({ metadata }) => metadata?.deletionTimestamp !== undefined || waitedMs < GRACE_MS)
    .map((data) => keyOf(data).name);
  if (names.length === 0) return undefined;
  return readiness("Preparing", `its deletion waits up to a minute for RheaData ${names.join(", ")}`);
}

async function listData(
  { kube, limits }: Pick<StepContext, "kube" | "limits">,
  namespace: string,
): Promise<readonly RheaDataObject[]> {
  try {
    return (await kube.list(DATA, { ...limits, namespace })).items;
  } catch (error) {
    // Keyspaces work without the CRD and the role of RheaData.
    if (["KUBE_NOT_FOUND", "KUBE_FORBIDDEN"].includes(RheaError.from(error).code)) return [];
    throw error;
  }
}
