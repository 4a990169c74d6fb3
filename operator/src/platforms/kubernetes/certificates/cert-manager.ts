/** Builds and reads cert-manager's CertificateRequests. */
import type { DesiredLeaf } from "../../../certificates/index.js";
import type { CertificateRequest } from "../../../kube/index.js";
import { ownMetadataOf, withUserMetadata, type ClusterIdentity } from "../../../specs/index.js";

const USAGES = { server: ["server auth"], client: ["client auth"], both: ["server auth", "client auth"] } as const;

/** What has become of a request. `why` is a sentence about "it". */
export type Progress =
  | { readonly kind: "issued"; readonly certPem: string; readonly caPem: string }
  | { readonly kind: "pending" | "failed"; readonly why: string };

/** The request has the name of the Secret that it is for. */
export function buildCertificateRequest(
  cluster: ClusterIdentity,
  { name, usages }: DesiredLeaf,
  csrPem: string,
  issuerRef: CertificateRequest["spec"]["issuerRef"],
  validMs: number,
): CertificateRequest {
  return {
    apiVersion: "cert-manager.io/v1",
    kind: "CertificateRequest",
    metadata: withUserMetadata(ownMetadataOf(cluster, name), cluster.commonMetadata),
    spec: {
      issuerRef,
      request: Buffer.from(csrPem).toString("base64"),
      duration: `${validMs / 3_600_000}h`,
      usages: ["digital signature", ...USAGES[usages]],
    },
  };
}

/** `sent` is the request as the operator made it. */
export function progressOf(live: CertificateRequest | undefined, { spec: sent }: CertificateRequest): Progress {
  // The answer names the CA that the cluster will trust, so it must come from the issuer in the spec.
  const isSameIssuer = (["name", "kind", "group"] as const).every(
    (field) => live?.spec.issuerRef[field] === sent.issuerRef[field],
  );
  if (live?.spec.request !== sent.request || !isSameIssuer)
    return { kind: "failed", why: "it was deleted or replaced" };
  const { conditions = [], certificate = "", ca = "" } = live.status ?? {};
  const find = (type: string) => conditions.find((each) => each.type === type);
  const [denied, invalid, ready] = [find("Denied"), find("InvalidRequest"), find("Ready")];
  const decode = (base64: string) => Buffer.from(base64, "base64").toString();
  const told = (condition: typeof ready) => condition?.message ?? condition?.reason ?? "no reason was given";
  if (denied?.status === "True") return { kind: "failed", why: `it was denied: ${told(denied)}` };
  if (invalid?.status === "True") return { kind: "failed", why: `it is invalid: ${told(invalid)}` };
  if (ready?.reason === "Failed") return { kind: "failed", why: `it failed: ${told(ready)}` };
  if (ready?.status === "True" && certificate !== "")
    return { kind: "issued", certPem: decode(certificate), caPem: decode(ca) };
  if (find("Approved")?.status !== "True")
    return { kind: "pending", why: "it is not approved: approve it, or check that cert-manager is running" };
  if (ready === undefined)
    return { kind: "pending", why: "no issuer has answered it: check the kind and group in tls.issuerRef" };
  return { kind: "pending", why: `it is pending: ${told(ready)}` };
}
