/**
 * Gets a cluster's certificates from the issuer in `tls.issuerRef`.
 *
 * It makes CertificateRequests, not Certificates: cert-manager would write a Certificate's Secret at once, before the
 * peers trust a new CA. A private key stays in memory until the planner writes its certificate, so a restarted operator
 * requests again. The requests are polled, because an informer would need cert-manager to be installed.
 */
import { RheaError, backoffMs } from "@rhea/common";
import { createSigningRequest, isSameAuthority, readIssued } from "../../../certificates/index.js";
import type { CertificateInput, DesiredLeaf, Endorser, IssuedCertificate } from "../../../certificates/index.js";
import { RESOURCES, isKubeNotFound, type CertificateRequest } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import { CLUSTER_LABEL, isGatewayUserSecret } from "../../../specs/index.js";
import { Writer, abortsReconcile } from "../execute/writer.js";
import type { ReconcileContext } from "../reconcile-context.js";
import type { IssuerRequest } from "../reconciler-state.js";
import { buildCertificateRequest, hostCommonName, progressOf } from "./cert-manager.js";
import { requestedValidityMs, shortenValidity } from "./requested-validity.js";

const REQUESTS = RESOURCES.certificateRequests;
/** For reading answers, and again for sending requests. What does not fit continues in the next reconcile. */
const BUDGET_MS = 700;
const TIMEOUT_MS = 2_000;
/** A request that is answered sooner is not reported. */
const PATIENCE_MS = 10_000;
const RETRY = { firstMs: 5_000, maxMs: 300_000 } as const;

type Context = Pick<ReconcileContext, "deps" | "objects" | "reconcilerState" | "times">;
type Input = Pick<CertificateInput, "nowMs" | "policy" | "wanted" | "rotateCa" | "rotateCertificates"> & {
  /** The planner asks for no certificate before the key is in the CA's Secret. */
  readonly endorser: Endorser | undefined;
};

/** Reads the issuer's answers, and returns them for the planner. Undefined without `tls.issuerRef`. */
export async function collectIssued(context: Context, input: Input): Promise<CertificateInput["issuer"]> {
  const issuerRef = context.objects.desired.tls.issuer?.ref;
  if (issuerRef === undefined) return undefined;
  const current = input.wanted.flatMap((leaf) => {
    const request = currentRequest(context, input, leaf);
    return request === undefined ? [] : [{ leaf, request }];
  });
  await readAnswers(
    context,
    input,
    current.filter(({ request }) => request.state.kind === "pending"),
  );
  const held = current.flatMap(({ leaf, request }) =>
    request.state.kind === "issued" ? [{ name: leaf.name, request, certificate: request.state.certificate }] : [],
  );
  // If the issuer's CA has changed between two answers, the later request counts.
  const newest = held.toSorted((a, b) => a.certificate.requestedAtMs - b.certificate.requestedAtMs).at(-1)?.certificate;
  const issued = new Map<string, IssuedCertificate>();
  for (const { name, request, certificate } of held) {
    if (newest !== undefined && !isSameAuthority(certificate.ca, newest.ca))
      fail(context, request, "its CA differs from that of the issuer's other answers: the issuer must use one CA");
    else if (certificate.notBeforeMs <= input.nowMs) issued.set(name, certificate);
    else request.problem = "its certificate is not valid yet: check the clocks";
  }
  return { id: `${issuerRef.kind}.${issuerRef.group}/${issuerRef.name}`, issued };
}

/**
 * Sends the requests that the plan needs, and withdraws the others.
 *
 * @returns whether an answer is expected soon, and the requests that have taken too long
 */
export async function syncRequests(
  context: Context,
  input: Input,
  needed: readonly DesiredLeaf[],
  issued: ReadonlyMap<string, IssuedCertificate> | undefined,
): Promise<{ readonly isWaiting: boolean; readonly blocked: readonly Blocked[] }> {
  const { deps, objects, reconcilerState, times } = context;
  const requests = reconcilerState.issuerRequests;
  const endMs = deps.clock.monotonicMs() + BUDGET_MS;
  for (const leaf of needed) {
    const request = currentRequest(context, input, leaf) ?? {
      key: keyOf(context, input, leaf),
      sinceMs: times.nowMs,
      failures: 0,
      state: { kind: "unsent", atMs: times.nowMs },
    };
    requests.set(leaf.name, request);
    const { state } = request;
    if (state.kind === "unsent" && state.atMs <= times.nowMs && deps.clock.monotonicMs() < endMs)
      await send(context, input, leaf, request);
  }
  const names = new Set(needed.map(({ name }) => name));
  for (const name of requests.keys()) {
    if (names.has(name)) continue;
    requests.delete(name);
    reconcilerState.hasStaleRequests = true;
  }
  if (reconcilerState.hasStaleRequests ?? objects.desired.tls.issuer !== undefined) await removeStale(context);
  const open = [...requests].filter(([name]) => issued?.has(name) !== true);
  // A RheaUser's status reports its own.
  const late = open.filter(
    ([name, { sinceMs, problem }]) =>
      !objects.teamUsers.has(name) &&
      !isGatewayUserSecret(name) &&
      problem !== undefined &&
      times.nowMs - sinceMs >= PATIENCE_MS,
  );
  const [name, first] = late[0] ?? [];
  const isWaiting = open.some(([, { state }]) => state.kind !== "unsent" || state.atMs <= times.nowMs + RETRY.firstMs);
  if (name === undefined) return { isWaiting, blocked: [] };
  const { kind = "", name: issuer = "" } = objects.desired.tls.issuer?.ref ?? {};
  const others = late.length > 1 ? ` and ${late.length - 1} more` : "";
  const reason = `no certificate from the CertificateRequest for ${name}${others}: ${first?.problem ?? ""}`;
  return { isWaiting, blocked: [notIssued(`${kind} ${issuer}`, reason)] };
}

/** A blocked entry that clears Ready, and sets Stalled if it lasts. */
export function notIssued(object: string, reason: string): Blocked {
  return { object, reason, isRefusedWrite: true, conditionReason: "CertificateNotIssued" };
}

/** Everything that an answer depends on. A change also ends the backoff of a failed request. */
function keyOf({ objects }: Context, { rotateCa, rotateCertificates, endorser }: Input, leaf: DesiredLeaf): string {
  return JSON.stringify([
    objects.desired.tls,
    rotateCa,
    rotateCertificates,
    endorser?.id,
    { ...leaf, extraCas: undefined },
  ]);
}

/** Undefined if the request was for something else, or its answer has waited until it is due for renewal. */
function currentRequest(context: Context, input: Input, leaf: DesiredLeaf): IssuerRequest | undefined {
  const request = context.reconcilerState.issuerRequests.get(leaf.name);
  if (request?.key !== keyOf(context, input, leaf)) return undefined;
  return request.state.kind === "issued" && request.state.certificate.dueMs <= input.nowMs ? undefined : request;
}

async function readAnswers(
  context: Context,
  input: Input,
  pending: readonly { readonly leaf: DesiredLeaf; readonly request: IssuerRequest }[],
): Promise<void> {
  const { endorser } = input;
  if (pending.length === 0 || endorser === undefined) return;
  const { clock } = context.deps;
  let live: readonly CertificateRequest[];
  try {
    live = await listRequests(context);
  } catch (thrown) {
    for (const { request } of pending) request.problem = describeApiError(thrown);
    return;
  }
  const endMs = clock.monotonicMs() + BUDGET_MS;
  for (const { leaf, request } of pending) {
    const { state } = request;
    if (state.kind !== "pending" || clock.monotonicMs() > endMs) continue;
    const object = live.find(({ metadata }) => metadata?.name === request.objectName);
    const progress = progressOf(object, state.sent);
    if (progress.kind === "failed" && shortenValidity(context, state.validMs, progress.why))
      request.state = { kind: "unsent", atMs: context.times.nowMs };
    else if (progress.kind === "failed") fail(context, request, progress.why);
    // A repeated request keeps the earlier cause for a while, so that Stalled does not flap.
    else if (progress.kind === "pending" && context.times.nowMs - state.atMs >= PATIENCE_MS)
      request.problem = progress.why;
    if (progress.kind !== "issued") continue;
    const certificate = await readIssued({ ...progress, keyPem: state.keyPem, endorserId: endorser.id }, leaf, input);
    if (typeof certificate === "string") {
      fail(context, request, `the answer is unusable, because ${certificate}`);
      continue;
    }
    request.state = { kind: "issued", certificate };
    delete request.objectName;
    context.reconcilerState.hasStaleRequests = true;
  }
}

async function send(
  context: Context,
  { endorser, nowMs }: Input,
  leaf: DesiredLeaf,
  request: IssuerRequest,
): Promise<void> {
  const { identity, desired } = context.objects;
  const { issuer } = desired.tls;
  if (issuer === undefined || endorser === undefined) return;
  const validMs = requestedValidityMs(context);
  const terms = { commonName: hostCommonName(identity, leaf), nowMs, validMs, endorserKeyPem: endorser.keyPem };
  const { csrPem, keyPem } = await createSigningRequest({ ...leaf, ...terms }, issuer.key);
  const sent = buildCertificateRequest(identity, leaf, csrPem, issuer.ref, validMs);
  context.reconcilerState.hasStaleRequests = true;
  try {
    await writerOf(context).create(REQUESTS, sent);
    request.objectName = sent.metadata?.name ?? "";
    request.state = { kind: "pending", atMs: context.times.nowMs, sent, keyPem, validMs };
  } catch (thrown) {
    if (abortsReconcile(thrown)) throw thrown;
    fail(context, request, describeApiError(thrown));
  }
}

function fail({ times }: Context, request: IssuerRequest, problem: string): void {
  request.state = { kind: "unsent", atMs: times.nowMs + backoffMs(RETRY, request.failures++) };
  request.problem = problem;
}

function describeApiError(thrown: unknown): string {
  if (isKubeNotFound(thrown)) return "cert-manager is not installed: install it, or remove tls.issuerRef";
  const { code, message } = RheaError.from(thrown);
  return `${code}: ${message}`;
}

/** Without expectations, because no cache shows these writes. */
function writerOf({ deps: { kube, isLeader }, objects }: Context): Writer {
  return new Writer({ kube, isLeader }, objects.key, undefined, () => TIMEOUT_MS);
}

async function listRequests({ deps, objects }: Context): Promise<readonly CertificateRequest[]> {
  const { namespace, name, uid } = objects.identity;
  const selection = { namespace, labelSelector: `${CLUSTER_LABEL}=${name}`, timeoutMs: TIMEOUT_MS };
  const { items } = await deps.kube.list(REQUESTS, selection);
  return items.filter(({ metadata }) => metadata?.ownerReferences?.some((owner) => owner.uid === uid));
}

/** Deletes the requests that were answered, replaced or withdrawn, and those of an earlier operator. */
async function removeStale(context: Context): Promise<void> {
  const { deps, objects, reconcilerState } = context;
  const kept = new Set([...reconcilerState.issuerRequests.values()].map(({ objectName }) => objectName));
  const endMs = deps.clock.monotonicMs() + BUDGET_MS;
  reconcilerState.hasStaleRequests = true;
  try {
    let isDone = true;
    for (const stale of (await listRequests(context)).filter(({ metadata }) => !kept.has(metadata?.name))) {
      if (deps.clock.monotonicMs() > endMs) return;
      if ((await writerOf(context).remove(REQUESTS, stale)) === "changed") isDone = false;
    }
    reconcilerState.hasStaleRequests = !isDone;
  } catch (thrown) {
    reconcilerState.hasStaleRequests = !isKubeNotFound(thrown);
    const fields = { cluster: objects.key, error: RheaError.from(thrown).message };
    deps.logger.log("debug", "stale CertificateRequests were not deleted", fields);
  }
}
