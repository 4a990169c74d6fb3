/**
 * Answers the CertificateSigningRequests of people (docs/internals/logins.md). The API server stamps a request with its
 * sender's name and groups, and nothing else in it says who that is.
 */
import { PERSON_ROLE, RheaError, callerUri, matchesSubject, personUri, type Identity } from "@rhea/common";
import { PERSON_SIGNER } from "@rhea/common/kubernetes";
import { clusterNamespaceOf, loginNameOf } from "../../../api/index.js";
import { issueForRequest, splitPem } from "../../../certificates/index.js";
import { RESOURCES, keyOf, type CertificateSigningRequest } from "../../../kube/index.js";
import type { PlatformDeps } from "../deps.js";
import { storedLoginCa } from "../gateway/login-ca.js";
import { liveCluster } from "../observe/cluster-objects.js";
import { clusterKeyOf } from "./directory.js";
import type { UserDeps } from "./reconcile.js";
import type { RheaUserObject } from "./team-user.js";

/** Counted from the request, so a person who has left a group is out after this time. */
const VALID_MS = 900_000;
/** An older request is left alone: its sender has given up. */
const MAX_AGE_MS = 60_000;
const WAITING_MS = 250;

export type SignerDeps = UserDeps & Pick<PlatformDeps, "rng">;

type Answer = { readonly certificates: string } | { readonly denial: string } | undefined;

/** `object` is the RheaUser that the request names. */
export async function answerRequest(
  deps: SignerDeps,
  request: CertificateSigningRequest,
  object: RheaUserObject,
): Promise<{ readonly requeueAfterMs?: number }> {
  const { conditions = [], certificate } = request.status ?? {};
  const createdMs = Date.parse(request.metadata?.creationTimestamp ?? "");
  const isOpen = certificate === undefined && conditions.every(({ type }) => type === "Approved");
  if (!isOpen || !(deps.clock.wallMs() < createdMs + MAX_AGE_MS) || !deps.isLeader()) return {};
  const answer = await decide(deps, request, object, createdMs + VALID_MS);
  if (answer === undefined) return { requeueAfterMs: WAITING_MS };
  const patch = (subresource: "approval" | "status", status: object) =>
    deps.kube.mergePatch(
      RESOURCES.certificateSigningRequests,
      keyOf(request),
      { metadata: { uid: request.metadata?.uid }, status },
      { subresource },
    );
  if ("denial" in answer) {
    const condition = { status: "True", reason: "NotASubject", message: answer.denial };
    // An approval by somebody else cannot be taken back, and gives nothing.
    if (conditions.length === 0) await patch("approval", { conditions: [{ type: "Denied", ...condition }] });
    return {};
  }
  if (conditions.length === 0)
    await patch("approval", { conditions: [{ type: "Approved", status: "True", reason: "Subject" }] });
  await patch("status", { certificate: Buffer.from(answer.certificates).toString("base64") });
  return {};
}

/** Undefined while the user or its gateway's files are being prepared. */
async function decide(
  { teams, cachesOf, clock, rng }: SignerDeps,
  { spec }: CertificateSigningRequest,
  object: RheaUserObject,
  untilMs: number,
): Promise<Answer> {
  const { namespace = "", name } = keyOf(object);
  const cluster = { namespace: clusterNamespaceOf(object), name: object.spec.clusterName };
  const report = teams.reportOf(clusterKeyOf(object), `${namespace}/${name}`);
  const caches = cachesOf(cluster.namespace);
  if (
    caches === undefined ||
    report?.uid !== object.metadata?.uid ||
    report?.generation !== object.metadata?.generation
  )
    return undefined;
  const user = report?.user;
  const subjects = user?.subjects ?? [];
  const sender: Identity = { name: spec.username ?? "", groups: spec.groups ?? [] };
  if (user === undefined || !subjects.some((subject) => matchesSubject(subject, sender)))
    return { denial: `RheaUser ${namespace}/${name} has no subject in force for ${sender.name}: see its status` };
  const groups = sender.groups.filter((group) => subjects.some((one) => one.kind === "Group" && one.name === group));
  const secondUri = personUri({ name: sender.name, groups });
  if (secondUri === undefined) return { denial: "the user's name is too long for a certificate" };
  const nowMs = clock.wallMs();
  const ca = storedLoginCa(caches, cluster, nowMs);
  const clusterId = liveCluster(caches, clusterKeyOf(object))?.status?.clusterId;
  if (ca === undefined || clusterId === undefined) return undefined;
  const uri = callerUri({ clusterId, role: PERSON_ROLE, name: loginNameOf(user.name) });
  const subject = { commonName: PERSON_SIGNER.name, dnsNames: [], uri, secondUri, usages: "client" } as const;
  try {
    const csrPem = Buffer.from(spec.request, "base64").toString();
    const leaf = await issueForRequest({ ...subject, ca, nowMs, validMs: untilMs - nowMs, rng }, csrPem);
    return { certificates: [leaf, ...splitPem(ca.trustPem)].join("") };
  } catch (error) {
    return { denial: `its key cannot be certified: ${RheaError.from(error).message}` };
  }
}
