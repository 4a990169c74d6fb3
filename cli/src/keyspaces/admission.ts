/** Decides from a keyspace's settings and users whether clients will be admitted once it opens. */
import { X509Certificate } from "node:crypto";
import { NO_CERTIFICATE, accessProblem, classifyCa, matchesBcrypt, type ImageAuth } from "@rhea/etcd/files";
import type { KeyspaceInfo } from "@rhea/proto";
import type { Credentials } from "./etcd-endpoint.js";

/** Why stores with TLS would refuse every client, and what to do. Undefined if some client could be admitted. */
export function whyNobodyIsAdmitted(
  { name, settings, hasRoute }: Pick<KeyspaceInfo, "name" | "settings" | "hasRoute">,
  isAuthEnabled: boolean,
  wallMs: number,
): string | undefined {
  const all = settings?.clientCas?.certificates ?? [];
  const valid = all.filter((der) => {
    const { validFrom, validTo } = new X509Certificate(der);
    return Date.parse(validFrom) <= wallMs && wallMs <= Date.parse(validTo);
  });
  if (valid.some((der) => classifyCa(der, name) === "own")) return undefined;
  const user = settings?.clientNames?.names[0] ?? "any";
  const admits = (authority: string): boolean =>
    accessProblem({ settings, isAuthEnabled }, { user, authority, hasSharedCa: true }) === undefined;
  if (admits(NO_CERTIFICATE) || (valid.length > 0 && admits("any"))) {
    const advice = "give the stores one, or pass --to if only some have it";
    return hasRoute === false ? `passwords and shared CAs need its own port or server name: ${advice}` : undefined;
  }
  const set = `run rheactl keyspace set ${name} with`;
  if (valid.length > 0) return `with auth off, its shared CAs admit nobody: ${set} --client-names first`;
  if (all.length > 0) return `its client CAs have expired or are not valid yet: ${set} --client-ca first`;
  return isAuthEnabled
    ? `${set} --client-ca or --password-login first`
    : `with auth off, clients need a certificate: ${set} --client-ca first`;
}

/** Why a connected client would be no user of a keyspace that has `auth`, if so. */
export async function loginProblem(
  auth: ImageAuth | undefined,
  { user, certificates: { cert } }: Credentials,
): Promise<string | undefined> {
  if (auth?.isEnabled !== true) return undefined;
  // As in etcd, the last of several common names counts.
  const name = user?.name ?? (cert && [new X509Certificate(cert).toLegacyObject().subject.CN].flat().at(-1));
  if (name === undefined) return "auth is on, so pass --to-user";
  const stored = auth.users.find((one) => one.name === name);
  if (stored === undefined) return `it has no user ${JSON.stringify(name)}: name one with --to-user`;
  if (user === undefined || (await matchesBcrypt(user.password, stored.password))) return undefined;
  return `the password of user ${JSON.stringify(name)} is wrong`;
}
