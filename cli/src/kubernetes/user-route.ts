/** Reaches a cluster's gateway as a RheaUser: under the person's own name if it lists them, or else with its Secret. */
import { RheaError, matchesSubject, type Identity } from "@rhea/common";
import { gatewayHost, gatewayProxyName } from "@rhea/common/kubernetes";
import { RESOURCES } from "@rhea/operator/kube";
import { clusterNamespaceOf, type RheaUser } from "@rhea/resources";
import { TUNNEL_PATH } from "@rhea/rpc";
import { certificateIn, createCertificateFiles, type Certificate } from "./certificate-files.js";
import type { KubeAccess } from "./cluster-objects.js";
import type { PluginContext } from "./context.js";
import { PersonLogin } from "./person-login.js";
import type { Route } from "./route.js";

export async function userRoute(context: PluginContext, name: string, user: string): Promise<Route> {
  const { kube } = context;
  const [object, identity] = await Promise.all([findRheaUser(kube, user), whoAmI(kube)]);
  const { spec } = object;
  if (spec.clusterName !== name)
    throw new RheaError(
      "INVALID_ARGUMENT",
      `${labelOf(object)} belongs to cluster ${spec.clusterName}, not to ${name}`,
    );
  if (object.status?.secretName === undefined || readyOf(object).reason === "NoGateway") throw noAccess(object);
  const isListed = spec.subjects?.some((subject) => matchesSubject(subject, identity)) === true;
  const person = isListed ? new PersonLogin(context, object, identity) : undefined;
  const certificate = () => person?.certificate() ?? secretCertificate(kube, object, identity);
  const files = createCertificateFiles(await certificate());
  const service = { namespace: clusterNamespaceOf(object), name: gatewayProxyName({ name }) };
  let isFirst = true;
  const gateway = {
    url: `https://${gatewayHost({ name, namespace: service.namespace })}`,
    ...files.paths,
    async refresh() {
      if (!isFirst) files.write(await certificate());
      isFirst = false;
    },
    async tunnel() {
      const socket = await kube.proxy(service, TUNNEL_PATH).catch(withAdvice);
      return socket.once("close", () => person?.discardCached());
    },
  };
  return { target: { pd: [], stores: [], gateway }, close: files.remove };
}

const labelOf = ({ metadata }: RheaUser): string => `RheaUser ${metadata?.namespace ?? ""}/${metadata?.name ?? ""}`;

function readyOf({ status }: RheaUser): { readonly reason: string; readonly message: string } {
  const ready = status?.conditions?.find(({ type }) => type === "Ready");
  return ready ?? { reason: "Preparing", message: "the operator has not seen it yet" };
}

function noAccess(object: RheaUser): RheaError {
  const { reason, message } = readyOf(object);
  return new RheaError("UNAVAILABLE", `${labelOf(object)} has no access: ${reason}: ${message}`);
}

function withAdvice(cause: unknown): never {
  const { code, message } = RheaError.from(cause);
  const field = code === "PERMISSION_DENIED" ? "gateway.proxyGroups" : "gateway, and networkPolicy.apiServerCIDRs";
  throw new RheaError(code, `${message}; ask the cluster's owner to check its ${field}`, { cause });
}

async function whoAmI({ client }: KubeAccess): Promise<Identity> {
  const { status } = await client.create(RESOURCES.selfSubjectReviews, { metadata: { name: "self" } });
  return { name: status?.userInfo?.username ?? "", groups: status?.userInfo?.groups ?? [] };
}

async function secretCertificate(
  { client, namespace }: KubeAccess,
  object: RheaUser,
  { name }: Identity,
): Promise<Certificate> {
  const key = { namespace, name: object.status?.secretName ?? "" };
  const secret = await client.find(RESOURCES.secrets, key).catch((cause: unknown) => {
    if (RheaError.from(cause).code !== "KUBE_FORBIDDEN") throw cause;
    const advice = `add { kind: User, name: ${JSON.stringify(name)} } or one of your groups to its spec.subjects`;
    throw new RheaError("PERMISSION_DENIED", `${labelOf(object)} does not list you: ${advice}`, { cause });
  });
  const certificate = certificateIn(secret);
  if (certificate === undefined) throw noAccess(object);
  return certificate;
}

async function findRheaUser({ client, namespace }: KubeAccess, name: string): Promise<RheaUser> {
  const object = await client.find(RESOURCES.rheaUsers, { namespace, name });
  if (object !== undefined) return object as RheaUser;
  const names = (await client.list(RESOURCES.rheaUsers, { namespace })).items.map(({ metadata }) => metadata?.name);
  throw new RheaError(
    "NOT_FOUND",
    `RheaUser ${name} in namespace ${namespace}: not found, there is ${names.join(", ") || "none"} (-n chooses another namespace, and --context another kubeconfig user)`,
  );
}
