/**
 * The CA that signs people's short-lived certificates. Only the gateway trusts it. Its key is in the gateway's own
 * Secret, because whoever reads that can already act as every user under any name.
 */
import { createCa, describeCertificate, type KeyPair } from "../../../certificates/index.js";
import { gatewayName, secretTexts } from "../../../specs/index.js";
import type { Caches } from "../deps.js";
import type { ReconcileContext } from "../reconcile-context.js";

export const LOGIN_CA_FILES = { certPem: "login-ca.crt", keyPem: "login-ca.key" } as const;

const DAY_MS = 86_400_000;
const VALID_MS = 3_650 * DAY_MS;

/** Undefined if the cluster has none, or it is damaged or about to expire. `trustPem` verifies the gateway. */
export function storedLoginCa(
  { secrets }: Pick<Caches, "secrets">,
  cluster: { readonly namespace: string; readonly name: string },
  wallMs: number,
): (KeyPair & { readonly trustPem: string }) | undefined {
  const files = secretTexts(secrets.store.get(`${cluster.namespace}/${gatewayName(cluster)}`) ?? {});
  const { [LOGIN_CA_FILES.certPem]: certPem = "", [LOGIN_CA_FILES.keyPem]: keyPem, "ca.crt": trustPem = "" } = files;
  if (keyPem === undefined) return undefined;
  try {
    return describeCertificate(certPem).notAfterMs > wallMs + DAY_MS ? { certPem, keyPem, trustPem } : undefined;
  } catch {
    return undefined; // the next reconcile replaces it
  }
}

/** Makes one when a RheaUser first lists a user or group of Kubernetes. */
export async function loginCaOf({ deps, objects, times }: ReconcileContext): Promise<KeyPair | undefined> {
  const stored = storedLoginCa(deps.caches, objects.identity, times.wallMs);
  const hasPeople = objects.teamUsers.values().some(({ subjects }) => subjects?.some(({ kind }) => kind !== undefined));
  if (stored !== undefined || !hasPeople) return stored;
  return createCa({ name: `${objects.identity.name} logins`, nowMs: times.wallMs, validMs: VALID_MS, rng: deps.rng });
}
