/** Polls a cluster's placement driver (PD) for each reconcile, over a cached connection. */
import type { Admin } from "@rhea/client";
import { RheaError, joinAddress, splitAddress } from "@rhea/common";
import { rheaContainerStatus } from "../../../kube/index.js";
import { FRESH_POLL_MS, type PdView, type Observed } from "../../../plan/index.js";
import { clientSecretName, memberAddress, secretTexts, serviceAddress } from "../../../specs/index.js";
import { readPdView } from "../../pd-view.js";
import type { ClusterObjects } from "./cluster-objects.js";
import type { PdTarget, PlatformDeps } from "../deps.js";
import type { ReconcilerState } from "../reconciler-state.js";
import { withoutNumbers } from "../without-numbers.js";
import { isRheaReady } from "./readiness.js";
import { describeCertificate } from "../../../certificates/index.js";

/** A view is reused for this long, because watch events come in bursts. */
const REUSE_MS = 400;
const TIMEOUT_MS = 1_500;
/**
 * A reported error is replaced only after it has not recurred for this long. Polls rotate over members, which may fail
 * differently.
 */
const ERROR_HOLD_MS = 15_000;
const MAX_ERROR_LENGTH = 200;

type PollHistory = Pick<ReconcilerState, "view" | "pdFailures">;
type Deps = Pick<PlatformDeps, "caches" | "clock" | "connectPd" | "logger">;

/** Polls PD if any member is running. Never fails: after an error it returns the previous view, with its age. */
export async function pollPd(
  deps: Deps,
  objects: ClusterObjects,
  reconcilerState: ReconcilerState,
): Promise<PdView | undefined> {
  const { clock } = deps;
  detectDeletedPods(objects, reconcilerState);
  const isOutdated = reconcilerState.isViewOutdated || reconcilerState.hasPodGone;
  const isFresh =
    !isOutdated && reconcilerState.view !== undefined && clock.monotonicMs() - reconcilerState.view.atMs < REUSE_MS;
  if (!canPollPd(deps, objects)) {
    reconcilerState.pdError = undefined; // the pods' states already explain it
  } else if (!isFresh) {
    // Taken before the poll: the planner deletes data only if its process had ended before PD was asked.
    const atMs = clock.monotonicMs();
    try {
      reconcilerState.view = { value: await readPdView(pdAdmin(deps, objects, reconcilerState), TIMEOUT_MS), atMs };
      reconcilerState.isViewOutdated = reconcilerState.hasPodGone = false;
      reconcilerState.pdError = undefined;
      reconcilerState.pdFailures = 0;
    } catch (error) {
      const text = describeError(RheaError.from(error));
      deps.logger.log("debug", "pd is not responding", { cluster: objects.key, error: text });
      reconcilerState.pdError = debounceError(reconcilerState.pdError, text, clock.monotonicMs());
      reconcilerState.dropPd(); // a fresh connection does not wait out the back-off of a broken one
      reconcilerState.pdFailures++; // try another member first next time
    }
  }
  if (reconcilerState.view === undefined) return undefined;
  // A view from before a pod disappeared must not count as fresh, or the plan could delete that pod's volume as unused.
  const ageMs = Math.max(
    clock.monotonicMs() - reconcilerState.view.atMs,
    reconcilerState.hasPodGone ? FRESH_POLL_MS : 0,
  );
  return { ...reconcilerState.view.value, ageMs };
}

/**
 * Whether a pod has disappeared since the last call. It may have registered just before, so an earlier view cannot
 * prove its volume unused.
 */
export function detectDeletedPods({ pods }: ClusterObjects, reconcilerState: ReconcilerState): boolean {
  const hasGone = reconcilerState.podNames.some((name) => !pods.pd.has(name) && !pods.store.has(name));
  reconcilerState.podNames = [...pods.pd.keys(), ...pods.store.keys()];
  reconcilerState.hasPodGone ||= hasGone;
  return hasGone;
}

/** Formats an error as one line. For a retry timeout, it shows the underlying error. */
export function describeError(error: RheaError): string {
  const { code, message } =
    error.code === "DEADLINE_EXCEEDED" && error.cause instanceof RheaError ? error.cause : error;
  const text = `${code}: ${message.replace(/\s+/g, " ").trim()}`;
  return text.length <= MAX_ERROR_LENGTH ? text : `${text.slice(0, MAX_ERROR_LENGTH - 1)}…`;
}

/** Keeps the text stable while the same error recurs with other numbers, to avoid status writes. */
function debounceError(
  last: ReconcilerState["pdError"],
  text: string,
  nowMs: number,
): NonNullable<ReconcilerState["pdError"]> {
  if (last !== undefined && withoutNumbers(last.text) === withoutNumbers(text))
    return { text: last.text, seenMs: nowMs };
  return last !== undefined && nowMs - last.seenMs < ERROR_HOLD_MS ? last : { text, seenMs: nowMs };
}

/**
 * Returns PD's admin client, and reconnects if the members or the certificate have changed. A connection keeps the pod
 * IP that it dialled, so the caller drops it after a failed poll or when a store's pod moves.
 */
export function pdAdmin(deps: Deps, objects: ClusterObjects, reconcilerState: ReconcilerState): Admin {
  const target = targetOf(deps, objects, reconcilerState);
  const identity = [...[...target.addresses].sort(), target.tls?.cert ?? "", target.tls?.ca ?? ""].join(" ");
  if (reconcilerState.pd?.identity === identity) return reconcilerState.pd.admin;
  reconcilerState.dropPd();
  const admin = deps.connectPd(target);
  reconcilerState.pd = { identity, admin };
  return admin;
}

/** Whether PD can be polled: a member is running, and the client certificate exists. */
export function canPollPd(deps: Pick<Deps, "caches">, objects: ClusterObjects): boolean {
  const { pdPods, desired } = objects;
  if (desired.tls.isEnabled && credentialsOf(deps, objects) === undefined) return false;
  return [...pdPods.values()].some((pod) => rheaContainerStatus(pod)?.state?.running !== undefined);
}

/** Returns the addresses and credentials of a cluster's PD. */
export function targetOf(deps: Pick<Deps, "caches">, objects: ClusterObjects, reconcilerState: PollHistory): PdTarget {
  const { identity, desired } = objects;
  const members = membersByPreference(objects, reconcilerState).map((name) => memberAddress(identity, "pd", name));
  const addresses = members.length > 0 ? members : [serviceAddress(identity, "pd")];
  return {
    clusterId: identity.clusterId,
    addresses,
    dial: (address) => {
      const name = address.split(".", 1)[0] ?? "";
      const podIP = deps.caches.pods.store.get(`${identity.namespace}/${name}`)?.status?.podIP;
      return podIP === undefined ? address : joinAddress(podIP, splitAddress(address).port);
    },
    tls: desired.tls.isEnabled ? credentialsOf(deps, objects) : undefined,
  };
}

/** Orders members with the ready ones first, starting with the last leader. Each failure rotates the list. */
function membersByPreference({ pdPods }: ClusterObjects, { view, pdFailures }: PollHistory): readonly string[] {
  const leader = view?.value.members.find(({ isLeader }) => isLeader)?.name;
  const rank = (name: string) => (isRheaReady(pdPods.get(name)) ? 0 : 2) + (name === leader ? 0 : 1);
  const names = [...pdPods.keys()].sort().sort((a, b) => rank(a) - rank(b));
  const first = names.length === 0 ? 0 : pdFailures % names.length;
  return [...names.slice(first), ...names.slice(0, first)];
}

/** Describes the certificate that {@link pdAdmin} calls with. */
export function observeAdministrator(
  deps: Pick<Deps, "caches">,
  objects: ClusterObjects,
): Pick<Observed, "administrator"> {
  const { cert } = credentialsOf(deps, objects) ?? {};
  if (cert === undefined) return {};
  try {
    const { issuedAtMs } = describeCertificate(cert);
    return { administrator: { name: clientSecretName(objects.identity), issuedAtMs } };
  } catch {
    return {}; // this reconcile replaces an unreadable certificate
  }
}

function credentialsOf({ caches }: Pick<Deps, "caches">, { identity }: ClusterObjects): PdTarget["tls"] {
  const secret = caches.secrets.store.get(`${identity.namespace}/${clientSecretName(identity)}`);
  const { "ca.crt": ca = "", "tls.crt": cert = "", "tls.key": key = "" } = secretTexts(secret ?? {});
  return ca === "" || cert === "" || key === "" ? undefined : { ca, cert, key };
}
