/** Tracks the revision that each member last served with, and finds the one to which a member can return. */
import { isDeepStrictEqual } from "node:util";
import type { DesiredCluster } from "../api/resolve.js";
import { defined } from "../defined.js";
import { hostLossOf, isBroken, servesSteadily } from "./member-state.js";
import type { MemberRecord, PdView } from "./observed.js";
import type { Revision } from "./revision-state.js";

/** Makes the pod's revision the served one, once it serves. A member without any need not wait for its probes. */
export function withServedRevision<Member extends MemberRecord>(record: Member, view: PdView | undefined): Member {
  const { process, podRevision: pod, servedRevision: before } = record;
  const isKnownToPd =
    view?.stores.some(({ name, isConnected }) => name === record.name && isConnected) === true ||
    view?.members.some(({ name, isHealthy }) => name === record.name && isHealthy) === true;
  const isFirst = before === undefined && process.kind === "running" && (process.isReady === true || isKnownToPd);
  if (pod === undefined || !(isFirst || servesSteadily(record))) return record;
  const known = before?.settings["image"] === pod.settings["image"] ? before?.featureLevel : undefined;
  return { ...record, servedRevision: { ...pod, ...defined({ featureLevel: view?.featureLevel ?? known }) } };
}

/**
 * The revision other than the spec's that a member last served with, or else the one that most of its peers did. There
 * is none once all have served with the spec's, or once the feature level has risen, which an earlier image refuses.
 *
 * @param record undefined for a member that is about to be added
 */
export function lastGoodRevision(
  record: MemberRecord | undefined,
  members: readonly MemberRecord[],
  { image }: DesiredCluster,
  view: PdView | undefined,
): Revision | undefined {
  const served = members.flatMap(({ servedRevision }) => servedRevision ?? []);
  const supportsLevel = ({ settings }: Revision) => {
    if (image === undefined || settings["image"] === image) return true;
    const ofImage = served.filter((other) => other.settings["image"] === settings["image"]);
    const levels = ofImage.flatMap(({ featureLevel }) => featureLevel ?? []);
    return levels.length === 0 || Math.max(...levels) >= (view?.featureLevel ?? 0);
  };
  const candidates = served.filter((each) => each.outdated !== undefined && supportsLevel(each));
  const count = ({ settings }: Revision) =>
    candidates.filter((other) => isDeepStrictEqual(other.settings, settings)).length;
  return (
    candidates.find((each) => each === record?.servedRevision) ?? candidates.toSorted((a, b) => count(b) - count(a))[0]
  );
}

export function hasServedSpec({ servedRevision }: MemberRecord): boolean {
  return servedRevision !== undefined && servedRevision.outdated === undefined;
}

/** Whether its pod has an earlier revision that no longer starts, as when a ConfigMap of it has been pruned. */
export function cannotStartOutdated(record: MemberRecord, now: number): boolean {
  const { process, podRevision } = record;
  if (process.kind !== "pending" || podRevision?.outdated === undefined || hostLossOf(record) !== undefined)
    return false;
  return process.cause !== "unschedulable" && process.cause !== "volume" && isBroken(record, now);
}

/** Whether a member last served with another image than the spec's. */
export function lacksImage({ servedRevision }: MemberRecord, { image }: DesiredCluster): boolean {
  return image !== undefined && servedRevision !== undefined && servedRevision.settings["image"] !== image;
}
