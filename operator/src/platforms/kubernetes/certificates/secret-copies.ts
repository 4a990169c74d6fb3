/**
 * Keeps copies of users' Secrets, and of the gateway's CA certificates, in their applications' namespaces.
 * A copy needs the consent of both sides: the cluster
 * lists the namespace, and the namespace has a Secret that names the cluster. The operator only fills that Secret, so
 * the right to edit a RheaCluster is no right to create or overwrite Secrets elsewhere.
 */
import { RheaError } from "@rhea/common";
import { RESOURCES, keyOf, type Secret } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import { gatewayName, tlsSecretName, userSecretName } from "../../../specs/index.js";
import { recipientsOf } from "./recipients.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { retainableSecrets } from "../execute/retention.js";
import { isSubset } from "../subset.js";
import { attempt, Writer } from "../execute/writer.js";

const COPY_FROM_ANNOTATION = "rheakv.io/copy-from";
/** The copies lack the operator's labels, so no cache has them. A change of the source is copied at once. */
const POLL_MS = 15_000;
/** Copies that do not fit into this time are the first in the next reconcile. */
const BUDGET_MS = 2_000;

type Context = Pick<ReconcileContext, "deps" | "objects" | "reconcilerState">;

interface Copy {
  readonly source: Secret;
  readonly namespace: string;
  /** What it delivers, and what to do instead of creating it, for messages. */
  readonly what: string;
  readonly alternative: string;
  /** A failure is not reported. */
  readonly isOptional?: boolean;
}

/** Returns the copies that cannot be made. They leave the cluster Ready: a team's manifests often wait for that. */
export async function syncSecretCopies(context: Context): Promise<readonly Blocked[]> {
  const { clock } = context.deps;
  const checks = context.reconcilerState.secretCopies;
  const copies = new Map([...userCopies(context), ...gatewayCaCopies(context)]);
  for (const key of checks.keys()) if (!copies.has(key)) checks.delete(key);
  const atMs = clock.monotonicMs();
  const ageOf = (key: string) => atMs - (checks.get(key)?.atMs ?? -Number.MAX_SAFE_INTEGER);
  for (const [key, copy] of [...copies].sort(([a], [b]) => ageOf(b) - ageOf(a))) {
    if (clock.monotonicMs() - atMs > BUDGET_MS) break;
    const sourceVersion = copy.source.metadata?.resourceVersion;
    if (checks.get(key)?.sourceVersion === sourceVersion && ageOf(key) < POLL_MS) continue;
    const refused = await attempt(`Secret ${key}`, () => fill(context, copy));
    checks.set(key, { sourceVersion, atMs, blocked: refused.map(({ object, reason }) => ({ object, reason })) });
  }
  return [...copies].flatMap(([key, { isOptional }]) => (isOptional ? [] : (checks.get(key)?.blocked ?? [])));
}

function userCopies({ deps, objects }: Context): Map<string, Copy> {
  const { identity, object } = objects;
  const sources = new Map(retainableSecrets(deps.caches, objects).map((secret) => [secret.metadata?.name, secret]));
  return new Map(
    (object.spec.users ?? []).flatMap(({ name: user, secretNamespaces = [] }) => {
      const name = userSecretName(identity, user);
      const source = sources.get(name);
      if (source === undefined) return []; // not issued yet
      return secretNamespaces
        .filter((namespace) => recipientsOf(source).includes(namespace))
        .map((namespace) => {
          const alternative = `remove ${namespace} from spec.users[].secretNamespaces`;
          return [`${namespace}/${name}`, { source, namespace, what: "the user's certificate", alternative }] as const;
        });
    }),
  );
}

function gatewayCaCopies({ deps, objects: { identity, desired, object } }: Context): Map<string, Copy> {
  const server = deps.caches.secrets.store.get(`${identity.namespace}/${tlsSecretName(gatewayName(identity))}`);
  const ca = server?.data?.["ca.crt"];
  if (desired.gateway === undefined || ca === undefined) return new Map();
  const name = `${gatewayName(identity)}-ca`;
  const common = {
    source: { metadata: { ...server?.metadata, name }, data: { "ca.crt": ca } },
    what: "the gateway's CA certificate",
    alternative: "set spec.gateway.certificateSecret",
    // Clients may already trust a CA that the user chose.
    isOptional: (desired.gateway.certificateSecret ?? desired.tls.issuerSecret ?? desired.tls.issuer) !== undefined,
  };
  const accounts = (object.spec.users ?? []).flatMap(({ serviceAccounts = [] }) => serviceAccounts);
  return new Map(accounts.map(({ namespace }) => [`${namespace}/${name}`, { ...common, namespace }]));
}

async function fill(
  { deps: { kube, isLeader }, objects }: Context,
  { source, namespace, what, alternative }: Copy,
): Promise<void> {
  const copy = await kube.find(RESOURCES.secrets, { ...keyOf(source), namespace }, { timeoutMs: BUDGET_MS });
  if (copy?.metadata?.annotations?.[COPY_FROM_ANNOTATION] !== objects.key)
    throw new RheaError(
      "OPERATION_REFUSED",
      `to receive ${what}, it must exist with the annotation ${COPY_FROM_ANNOTATION}: ${objects.key}; or ${alternative}`,
    );
  if (isSubset(source.data, copy.data)) return;
  // Without expectations, because the caches will never show this write.
  const writer = new Writer({ kube, isLeader }, objects.key, undefined, () => BUDGET_MS);
  await writer.patch(RESOURCES.secrets, copy, { data: source.data });
}
