/**
 * Admission control as on OpenShift with a service mesh, for one namespace. It needs the cluster tool's network and
 * pause image.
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

function mutate({ request: { uid, object } }: Review): object {
  const securityContext = { runAsUser: FIRST_UID, fsGroup: FIRST_UID, ...object.spec.securityContext };
  const operations = [
    { op: "add", path: "/spec/securityContext", value: securityContext },
    { op: "add", path: "/spec/containers/0", value: CONTAINER },
  ];
  const patch = Buffer.from(JSON.stringify(operations)).toString("base64");
  const response = { uid, allowed: true, patchType: "JSONPatch", patch };
  return { apiVersion: "admission.k8s.io/v1", kind: "AdmissionReview", response };
}

/** Serves until the process exits. Returns the webhook's `clientConfig`. */
async function startWebhook(): Promise<object> {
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
  return { url: `https://${HOST_ADDRESS}:${port}`, caBundle: Buffer.from(ca.certPem).toString("base64") };
}

/**
 * Gives every new pod a sidecar as its first container, assigns the IDs that it leaves unset, and rejects IDs below the
 * range.
 */
export async function enforcePlatformAdmission(lane: Lane): Promise<void> {
  const name = lane.namespace;
  const { uid } = (await lane.get<KubeObject>("Namespace", name))?.metadata ?? {};
  const metadata = { name, ownerReferences: [{ apiVersion: "v1", kind: "Namespace", name, uid }] };
  const namespaceSelector = { matchLabels: { "kubernetes.io/metadata.name": name } };
  const webhook = {
    name: "inject.test.rheakv.io",
    admissionReviewVersions: ["v1"],
    sideEffects: "None",
    clientConfig: await startWebhook(),
    namespaceSelector,
    rules: POD_CREATION,
  };
  const validations = ID_FIELDS.map((field) => ({
    expression: `object.spec.?securityContext.?${field}.orValue(${FIRST_UID}) >= ${FIRST_UID}`,
    message: `${field} must be in the namespace's range`,
  }));
  const items = [
    { kind: "MutatingWebhookConfiguration", webhooks: [webhook] },
    { kind: "ValidatingAdmissionPolicy", spec: { matchConstraints: { resourceRules: POD_CREATION }, validations } },
    {
      kind: "ValidatingAdmissionPolicyBinding",
      spec: { policyName: name, validationActions: ["Deny"], matchResources: { namespaceSelector } },
    },
  ].map((item) => ({ apiVersion: "admissionregistration.k8s.io/v1", metadata, ...item }));
  await lane.kubectl(["create", "-f", "-"], { input: JSON.stringify({ apiVersion: "v1", kind: "List", items }) });

  const dryRun = (securityContext: object) => {
    const spec = { securityContext, containers: [{ ...CONTAINER, name: "main" }] };
    const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "probe" }, spec };
    return lane.apply(pod, { dryRun: true }).then((admitted) => JSON.stringify(admitted), String);
  };
  await until("the webhook is called", async () => (await dryRun({})).includes(SIDECAR), 30_000);
  await until("the policy applies", async () => (await dryRun({ runAsUser: 65_532 })).includes("'s range"), 30_000);
}
