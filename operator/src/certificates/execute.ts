/**
 * Turns a planned write into the Secret to write: makes the keys and signs. The caller writes it to the API server and
 * plans again.
 */
import { RheaError, type Rng } from "@rhea/common";
import { intermediatesPem, readUserCa } from "./authority.js";
import { ENDORSER_KEY, createEndorserKey } from "./endorser.js";
import { describe } from "./parse.js";
import type { CertificateInput, CertificatePolicy } from "./input.js";
import { createCa, issue, type KeyPair } from "./issue.js";
import { ANNOTATIONS, type LeafAction } from "./leaf.js";
import type { CertificateAction } from "./plan-certificates.js";
import { verificationError } from "./verify.js";

/**
 * A Secret's new contents. Entries and annotations that others added are preserved. Those that the operator wrote
 * before and that are absent here must be removed: a rotation drops old CAs and keys by omitting them.
 */
export interface SecretWrite {
  readonly name: string;
  readonly data: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
}

interface IssueEnvironment {
  readonly nowMs: number;
  readonly policy: CertificatePolicy;
  readonly rng: Rng;
}

/**
 * Makes what the action needs. Throws if the CA's key cannot sign, or the new certificate does not verify against the
 * Secret's ca.crt.
 */
export async function makeSecret(action: CertificateAction, env: IssueEnvironment): Promise<SecretWrite> {
  const { nowMs, policy, rng } = env;
  const { name, data, annotations } = action;
  if (action.kind === "write-ca") {
    if (action.make === undefined) return { name, data, annotations };
    if (action.make === "endorser")
      return { name, data: { ...data, [ENDORSER_KEY]: createEndorserKey(rng) }, annotations };
    const { certPem, keyPem } = await createCa({ name, nowMs, validMs: policy.caValidMs, rng });
    const made = { [`${action.make}.crt`]: certPem, [`${action.make}.key`]: keyPem };
    return { name, data: { ...data, ...made }, annotations };
  }
  const dated = { [ANNOTATIONS.writtenAt]: new Date(nowMs).toISOString(), ...annotations };
  if (action.issue === undefined) return { name, data, annotations: dated };
  const { certPem, keyPem } = await issueVerified(action.issue, data["ca.crt"] ?? "", env);
  return { name, data: { ...data, "tls.crt": certPem, "tls.key": keyPem }, annotations: dated };
}

async function issueVerified(
  { ca, chainPem, request }: NonNullable<LeafAction["issue"]>,
  trustPem: string,
  { nowMs, policy, rng }: IssueEnvironment,
): Promise<KeyPair> {
  const { certPem, keyPem } = await issue({ ...request, ca, validMs: policy.leafValidMs, nowMs, rng });
  const pair = { certPem: certPem + chainPem, keyPem };
  const error = await verificationError(
    pair,
    trustPem,
    request.usages === "both" ? ["server", "client"] : [request.usages],
  );
  if (error === undefined) return pair;
  const names = [...request.dnsNames, ...(request.ipAddresses ?? []), request.uri].join(", ");
  throw new RheaError(
    "INVALID_CONFIG",
    `a certificate from ${describe(ca.certPem).subject} for ${names} does not verify (${error}): correct the CA; existing certificates are kept`,
  );
}

/**
 * Issues and discards every wanted certificate, to test the user's CA before it replaces a working one. Returns the
 * first error.
 */
export async function validateUserCa(
  { userCa, wanted }: Pick<CertificateInput, "userCa" | "wanted">,
  env: IssueEnvironment,
): Promise<string | undefined> {
  if (userCa === undefined) return undefined;
  const authority = readUserCa(userCa.content, env.nowMs);
  if (typeof authority === "string") return authority;
  const { certificates, keyPem = "" } = authority;
  const signer = { ca: { certPem: certificates[0] ?? "", keyPem }, chainPem: intermediatesPem(authority) };
  try {
    for (const request of wanted) await issueVerified({ ...signer, request }, certificates.join(""), env);
    return undefined;
  } catch (error) {
    return RheaError.from(error).message;
  }
}
