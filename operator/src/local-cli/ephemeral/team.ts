/** Reads a team's manifests, and admits them with the code that the operator runs on Kubernetes. */
import { RheaError } from "@rhea/common";
import { nodeClock, nodeRng } from "@rhea/common/env-node";
import {
  CEL_RULES,
  KIND,
  USER_CEL_RULES,
  USER_KIND,
  clusterNamespaceOf,
  dataDocuments,
  isData,
  isMap,
  issueAt,
  labelOf,
  quantityBytes,
  refuseIssues,
  ruleIssues,
  textAt,
  type DataDocument,
  type Manifest,
  type RheaCluster,
  type RheaClusterSpec,
  type RheaData,
  type RheaUser,
} from "@rhea/resources";
import { claimProblem, claimRule, dataGrantProblem, hasDataGrant, type DeclaredUser } from "../../api/index.js";
import { admitUsers } from "../../platforms/kubernetes/users/admit.js";

/** Stands in for `spec.teams.maxQuota` if the files have no RheaCluster, unless a user asks for more. */
const ASSUMED_MAX_QUOTA = "1Gi";
const NO_CLUSTER_ADVICE = `; if the cluster allows this, also pass a file with its ${KIND}`;

export interface Team {
  readonly clusterName: string;
  /** By `NAME.NAMESPACE` of their RheaUser. */
  readonly users: ReadonlyMap<string, DeclaredUser>;
  readonly data: readonly DataDocument[];
  readonly hasGateway: boolean;
  /** What is assumed or has no effect, one line each. */
  readonly notes: readonly string[];
}

type Of<T> = Manifest & { readonly value: T };

const ofKind = <T>(manifests: readonly Manifest[], kind: string) =>
  manifests.filter(({ value }) => textAt(value, "kind") === kind) as Of<T>[];
const idOf = ({ metadata }: RheaUser): string => `${metadata?.name ?? ""}.${metadata?.namespace ?? ""}`;
const clusterKeyOf = (object: RheaUser | RheaData) => `${clusterNamespaceOf(object)}/${object.spec.clusterName}`;

function refuse(manifest: Manifest, path: string, problem: string | undefined): void {
  if (problem !== undefined) refuseIssues(manifest, [issueAt(path, `${labelOf(manifest.value)}: ${problem}`)]);
}

/** As `kubectl apply --namespace` does. The RheaCluster is not the team's, so it keeps its own. */
function inNamespace(manifest: Manifest, namespace: string | undefined): Manifest {
  const { value } = manifest;
  if (namespace === undefined || !isMap(value) || !isMap(value["metadata"]) || value["kind"] === KIND) return manifest;
  return { ...manifest, value: { ...value, metadata: { namespace, ...value["metadata"] } } };
}

/**
 * Returns undefined if there is no RheaUser. Every namespace counts as labelled for `spec.teams`.
 *
 * @throws {RheaError} INVALID_CONFIG with the position of the first object that the operator would not admit in full
 */
export function admitTeam(given: readonly Manifest[], namespace: string | undefined): Team | undefined {
  if (namespace !== undefined && !/^[a-z\d]([a-z\d-]{0,61}[a-z\d])?$/.test(namespace))
    throw new RheaError("INVALID_ARGUMENT", `--namespace: ${JSON.stringify(namespace)} is not the name of a namespace`);
  const manifests = given.map((manifest) => inNamespace(manifest, namespace));
  const users = ofKind<RheaUser>(manifests, USER_KIND);
  const [first] = users;
  if (first === undefined) return undefined;
  const allData = manifests.filter(({ value }) => isData(value)) as Of<RheaData>[];
  const [cluster, second] = ofKind<RheaCluster>(manifests, KIND);
  if (second !== undefined) refuse(second, "kind", `a second ${KIND}: pass only that of the team`);
  if (cluster !== undefined) refuseIssues(cluster, ruleIssues(CEL_RULES, cluster.value, undefined));
  const { name = first.value.spec.clusterName, namespace: home = clusterNamespaceOf(first.value) } =
    cluster?.value.metadata ?? {};
  const clusterKey = `${home}/${name}`;
  for (const manifest of [...users, ...allData]) {
    const key = clusterKeyOf(manifest.value);
    if (manifest.value.metadata?.namespace === undefined)
      refuse(manifest, "metadata", "its namespace decides which keys it gets: set it, or pass --namespace");
    if (key !== clusterKey) refuse(manifest, "spec.clusterName", `it is for the cluster ${key}, not ${clusterKey}`);
  }
  const spec = cluster?.value.spec ?? assumedSpec(users);
  const advice = cluster === undefined ? NO_CLUSTER_ADVICE : "";
  const admitted = admitAll(users, spec, advice);
  for (const manifest of allData) {
    const problem = dataProblem(manifest.value, clusterKey, spec);
    refuse(manifest, "spec.prefix", problem && problem + advice);
  }
  const ofKeyspaces = allData.filter(({ value }) => value.spec.keyspaceName !== undefined);
  const unused = [...ofKind(manifests, "RheaKeyspace"), ...ofKind(manifests, "RheaBackup"), ...ofKeyspaces];
  const unlimited = cluster === undefined ? users.filter(({ value }) => value.spec.quota === undefined) : [];
  return {
    clusterName: name,
    users: admitted,
    data: dataDocuments(manifests).filter(({ keyspace }) => keyspace === undefined),
    hasGateway: spec.gateway !== undefined,
    notes: [
      ...(spec.gateway === undefined
        ? [`${KIND}/${name} has no spec.gateway, which the Go, Java and Python clients need`]
        : []),
      ...unlimited.map(
        ({ value }) =>
          `${labelOf(value)} has no quota, and the files no ${KIND}: it gets ${spec.teams?.maxQuota ?? ""}`,
      ),
      ...unused.map(({ value }) => `${labelOf(value)} is not used: a cluster with RheaUsers has only native keys`),
    ],
  };
}

/**
 * A cluster that shares no prefix, so that a grant is admitted only if every cluster would admit it. It has every
 * issuer that a subject names.
 */
function assumedSpec(users: readonly Of<RheaUser>[]): RheaClusterSpec {
  const maxQuota = users
    .flatMap(({ value }) => value.spec.quota ?? [])
    .reduce((max, quota) => (quantityBytes(quota) > quantityBytes(max) ? quota : max), ASSUMED_MAX_QUOTA);
  const named = new Set(users.flatMap(({ value }) => value.spec.subjects ?? []).flatMap(({ issuer }) => issuer ?? []));
  const issuers = [...named].map((name) => ({ name, url: "", audience: "", groupsClaim: "groups" }));
  return { stores: { replicas: 1 }, gateway: { issuers }, teams: { namespaceSelector: { matchLabels: {} }, maxQuota } };
}

function admitAll(users: readonly Of<RheaUser>[], cluster: RheaClusterSpec, advice: string): Team["users"] {
  const { verdicts } = admitUsers({
    cluster,
    objects: users.map(({ value }) => ({ spec: value.spec, metadata: { ...value.metadata, uid: idOf(value) } })),
    previous: [],
    isTeam: () => true,
    isListed: () => true,
    claimOf: (namespace) => ({ kind: claimRule(cluster, namespace) === "never" ? "used" : "own" }),
    isStandby: false,
    isPaused: false,
    view: { config: { replicas: 1, logLevel: "" } },
    wallMs: nodeClock.wallMs(),
    rng: nodeRng,
  });
  const admitted = new Map<string, DeclaredUser>();
  for (const manifest of users) {
    const id = idOf(manifest.value);
    refuseIssues(manifest, ruleIssues(USER_CEL_RULES, manifest.value, undefined));
    if (admitted.has(id)) refuse(manifest, "metadata.name", "it is defined twice");
    const { user, problem } = verdicts.find(({ object }) => object.metadata?.uid === id) ?? {};
    if (user !== undefined) admitted.set(id, user);
    else refuse(manifest, "spec", `${problem?.message ?? ""}${problem?.reason === "PrefixNotAllowed" ? advice : ""}`);
  }
  return admitted;
}

function dataProblem(data: RheaData, clusterKey: string, cluster: RheaClusterSpec): string | undefined {
  const { namespace = "" } = data.metadata ?? {};
  const needsClaim = data.spec.keyspaceName === undefined && !hasDataGrant(data, cluster);
  const used = needsClaim && claimRule(cluster, namespace) === "never" ? claimProblem(namespace, "used") : undefined;
  return dataGrantProblem(data, clusterKey, cluster, true) ?? used;
}

/** The `NAME.NAMESPACE` of the user that `--user` names, or of the only one. */
export function chooseUser({ users }: Team, wanted: string | undefined): string {
  const ids = [...users.keys()];
  const [id, other] = ids.filter((each) => wanted === undefined || each === wanted || each.startsWith(`${wanted}.`));
  if (id !== undefined && other === undefined) return id;
  const problem = id === undefined ? `the files have no RheaUser ${wanted ?? ""}` : "the files have several RheaUsers";
  throw new RheaError("INVALID_ARGUMENT", `${problem}: pass --user with one of ${ids.join(", ")}`);
}
