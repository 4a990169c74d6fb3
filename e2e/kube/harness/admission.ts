/**
 * Admission control for one namespace. The webhook needs the cluster tool's network and pause image.
 */
import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { nodeRng } from "@rhea/common/env-node";
import { createCa, issue } from "@rhea/operator";
import type { KubeObject } from "./kinds.js";
import { RESTRICTED, type Lane } from "./lane.js";
import { HOST_ADDRESS } from "./nodes.js";
import { until } from "./wait.js";

/** The start of the namespace's UID range. */
export const FIRST_UID = 1_000_670_000;
/** Sorts before Rhea's containers in a pod's status. */
export const SIDECAR = "istio-proxy";

const ID_FIELDS = ["runAsUser", "runAsGroup", "fsGroup"];
const POD_CREATION = [{ apiGroups: [""], apiVersions: ["v1"], operations: ["CREATE"], resources: ["pods"] }];
const CONTAINER = { name: SIDECAR, image: "localhost/pause:1", securityContext: RESTRICTED };

interface Review {
  readonly request: { readonly uid: string; readonly object: { readonly spec: { readonly securityContext?: object } } };
}

function injectSidecar({ request: { object } }: Review): readonly object[] {
  const securityContext = { runAsUser: FIRST_UID, fsGroup: FIRST_UID, ...object.spec.securityContext };
  return [
    { op: "add", path: "/spec/securityContext", value: securityContext },
    { op: "add", path: "/spec/containers/0", value: CONTAINER },
  ];
}

/** Serves until the process exits. `patchOf` returns a JSON patch. Returns the webhook's configuration. */
async function startWebhook(
  lane: Lane,
  rules: readonly object[],
  patchOf: (review: Review) => readonly object[],
): Promise<object> {
  const mutate = (review: Review) => {
    const patch = Buffer.from(JSON.stringify(patchOf(review))).toString("base64");
    const response = { uid: review.request.uid, allowed: true, patchType: "JSONPatch", patch };
    return { apiVersion: "admission.k8s.io/v1", kind: "AdmissionReview", response };
  };
  const validity = { nowMs: Date.now(), validMs: 86_400_000, rng: nodeRng };
  const ca = await createCa({ ...validity, name: "webhook" });
  const names = { commonName: "webhook", dnsNames: [], ipAddresses: [HOST_ADDRESS] };
  const { certPem, keyPem } = await issue({ ...validity, ...names, ca, usages: "server" });
  const server = createServer({ cert: certPem, key: keyPem, keepAliveTimeout: 0 }, (request, response) => {
    json(request).then(
      (review) => response.setHeader("content-type", "application/json").end(JSON.stringify(mutate(review as Review))),
      () => response.destroy(),
    );
  });
  await once(server.listen(0, HOST_ADDRESS).unref(), "listening");
  const { port } = server.address() as AddressInfo;
  const webhook = {
    name: "mutate.test.rheakv.io",
    admissionReviewVersions: ["v1"],
    sideEffects: "None",
    clientConfig: { url: `https://${HOST_ADDRESS}:${port}`, caBundle: Buffer.from(ca.certPem).toString("base64") },
    namespaceSelector: selectorOf(lane),
    rules,
  };
  return { kind: "MutatingWebhookConfiguration", webhooks: [webhook] };
}

/**
 * Gives every new pod a sidecar as its first container, assigns the IDs that it leaves unset, and rejects IDs below the
 * range, as on OpenShift with a service mesh.
 */
export async function enforcePlatformAdmission(lane: Lane): Promise<void> {
  const webhook = await startWebhook(lane, POD_CREATION, injectSidecar);
  const validations = ID_FIELDS.map((field) => ({
    expression: `object.spec.?securityContext.?${field}.orValue(${FIRST_UID}) >= ${FIRST_UID}`,
    message: `${field} must be in the namespace's range`,
  }));
  await createForNamespace(lane, [webhook, ...policyOf(lane, POD_CREATION, validations)]);

  const dryRun = (securityContext: object) => {
    const spec = { securityContext, containers: [{ ...CONTAINER, name: "main" }] };
    const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "probe" }, spec };
    return lane.apply(pod, { dryRun: true }).then((admitted) => JSON.stringify(admitted), String);
  };
  await until("the webhook is called", async () => (await dryRun({})).includes(SIDECAR), 30_000);
  await until("the policy applies", async () => (await dryRun({ runAsUser: 65_532 })).includes("'s range"), 30_000);
}

/** Shortens the duration of every new CertificateRequest, as an issuer with a maximum lifetime does. */
export async function limitCertificates(lane: Lane, seconds: number): Promise<void> {
  const rule = { ...POD_CREATION[0], apiGroups: ["cert-manager.io"], resources: ["certificaterequests"] };
  const value = `${seconds}s`;
  await createForNamespace(lane, [
    await startWebhook(lane, [rule], () => [{ op: "add", path: "/spec/duration", value }]),
  ]);
  const spec = { request: "AA==", issuerRef: { name: "none" } };
  const input = JSON.stringify({
    apiVersion: "cert-manager.io/v1",
    kind: "CertificateRequest",
    metadata: { name: "probe" },
    spec,
  });
  const probe = () => lane.kubectl(["create", "--dry-run=server", "-o", "json", "-f", "-"], { input });
  await until("the webhook is called", async () => (await probe()).includes(`"${value}"`), 30_000);
}

/** Refuses the creation of these resources without the label, as Kyverno's and Gatekeeper's required labels do. */
export async function requireLabel(lane: Lane, label: string, resources: readonly string[]): Promise<void> {
  const rule = {
    apiGroups: ["*"],
    apiVersions: ["*"],
    operations: ["CREATE"],
    resources: [...resources, "limitranges"],
  };
  const message = `the label ${label} is required`;
  await createForNamespace(
    lane,
    policyOf(lane, [rule], [{ expression: `object.metadata.?labels.?${label}.hasValue()`, message }]),
  );
  const input = JSON.stringify({ apiVersion: "v1", kind: "LimitRange", metadata: { name: "probe" } });
  const probe = () => lane.kubectl(["create", "--dry-run=server", "-f", "-"], { input }).catch(String);
  await until("the policy applies", async () => (await probe()).includes(message), 30_000);
}

function selectorOf({ namespace }: Lane): object {
  return { matchLabels: { "kubernetes.io/metadata.name": namespace } };
}

function policyOf(lane: Lane, resourceRules: readonly object[], validations: readonly object[]): object[] {
  const matchResources = { namespaceSelector: selectorOf(lane) };
  return [
    { kind: "ValidatingAdmissionPolicy", spec: { matchConstraints: { resourceRules }, validations } },
    {
      kind: "ValidatingAdmissionPolicyBinding",
      spec: { policyName: lane.namespace, validationActions: ["Deny"], matchResources },
    },
  ];
}

/** Creates admission objects that are named after the namespace, and deleted with it. */
async function createForNamespace(lane: Lane, objects: readonly object[]): Promise<void> {
  const name = lane.namespace;
  const { uid } = (await lane.get<KubeObject>("Namespace", name))?.metadata ?? {};
  const metadata = { name, ownerReferences: [{ apiVersion: "v1", kind: "Namespace", name, uid }] };
  const items = objects.map((item) => ({ apiVersion: "admissionregistration.k8s.io/v1", metadata, ...item }));
  await lane.kubectl(["create", "-f", "-"], { input: JSON.stringify({ apiVersion: "v1", kind: "List", items }) });
}
