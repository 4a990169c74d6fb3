/** Who may act as a user, and how a login is named in certificates and in history (docs/internals/logins.md). */
import { crc32 } from "./crc32.js";

/** One entry of a user's `subjects`. */
export interface Subject {
  /** With `name`: a user or group as Kubernetes knows it. */
  readonly kind?: "User" | "Group" | undefined;
  readonly name?: string | undefined;
  /** The name of an issuer, whose token must match each of `user`, `group` and `claims` that is set. */
  readonly issuer?: string | undefined;
  readonly user?: string | undefined;
  readonly group?: string | undefined;
  readonly claims?: Readonly<Record<string, string>> | undefined;
}

/** A person or job whose credentials the gateway has verified. */
export interface Identity {
  /** The issuer's name. Absent for Kubernetes' users and ServiceAccounts. */
  readonly issuer?: string | undefined;
  readonly name: string;
  readonly groups: readonly string[];
  readonly claims?: Readonly<Record<string, unknown>> | undefined;
}

/** The second URI in a user's certificate that only the gateway holds. Stores accept an author from its holder. */
export const GATEWAY_URI = "rhea-gateway://author";
/** The role in a person's short-lived certificate. No method of a store or of PD admits it. */
export const PERSON_ROLE = "person";
/** The longest name of an identity, in UTF-8. */
export const MAX_IDENTITY_BYTES = 256;

const PERSON_URI = "rhea-login://person?";
/** The gateway refuses a certificate with an extension of over 1,024 bytes. */
const MAX_PERSON_URI_BYTES = 700;
/** Begins the author of a change from git. A user's own `applier` must begin with it too. */
export const APPLIER_NAME_START = "RheaData ";
/** The first words of the authors that are no login. */
const RESERVED_AUTHOR = new RegExp(`^(?:${APPLIER_NAME_START.trim()}|restore)$`, "i");

/** Why the subject matches nobody; undefined if it is valid. */
export function subjectProblem({ kind, name, issuer, user, group, claims }: Subject): string | undefined {
  const conditions = [user, group].filter((one) => one !== undefined).concat(Object.values(claims ?? {}));
  if (issuer === undefined) {
    if (kind === undefined || !name) return "a subject needs a kind and a name, or an issuer";
    return conditions.length === 0 ? undefined : "user, group and claims need an issuer";
  }
  if (kind !== undefined || name !== undefined) return "a subject with an issuer takes user or group, not kind or name";
  if (conditions.length === 0)
    return "an issuer may sign for everybody, so its subject needs a user, a group or claims";
  return conditions.every(Boolean) ? undefined : "a subject's user, group and claims must not be empty";
}

/** A claim matches a text that is its value, or an item of its list. An invalid subject matches nobody. */
export function matchesSubject(subject: Subject, identity: Identity): boolean {
  if (subject.issuer !== identity.issuer || subjectProblem(subject) !== undefined) return false;
  const { kind, name, claims = {} } = subject;
  const [user, group] = [kind === "User" ? name : subject.user, kind === "Group" ? name : subject.group];
  const hasClaim = ([claim, wanted]: [string, string]): boolean =>
    [identity.claims?.[claim]]
      .flat()
      .some((value) => (typeof value === "number" || typeof value === "boolean" ? String(value) : value) === wanted);
  return (
    (user === undefined || user === identity.name) &&
    (group === undefined || identity.groups.includes(group)) &&
    Object.entries(claims).every(hasClaim)
  );
}

/**
 * What PD keeps of a subject. Operators and gateways of every release must derive the same. A collision admits nobody:
 * it only delays a removal until the gateway's files change.
 */
export function subjectId({ kind, name, issuer, user, group, claims = {} }: Subject): number {
  const sorted = Object.entries(claims).sort(([a], [b]) => (a < b ? -1 : 1));
  return crc32(Buffer.from(JSON.stringify([kind, name, issuer, user, group, sorted])));
}

/** The Kubernetes user of a ServiceAccount, as a subject. */
export function serviceAccountSubject(account: { readonly namespace: string; readonly name: string }): Subject {
  return { kind: "User", name: `system:serviceaccount:${account.namespace}:${account.name}` };
}

/**
 * The identity's name in history and the audit log: printable ASCII, in which only an issuer's name is followed by a
 * space. Other characters are percent-encoded, so no name can pass for another or for a user's.
 */
export function authorOf({ issuer, name }: Pick<Identity, "issuer" | "name">): string {
  const text = name.replace(/[^!-~]|[%()]/gu, (one) =>
    Buffer.from(one).toString("hex").toUpperCase().replace(/../g, "%$&"),
  );
  const prefix = issuer ?? (RESERVED_AUTHOR.test(text) ? "kubernetes" : undefined);
  return prefix === undefined ? text : `${prefix}: ${text}`;
}

/** Whether {@link authorOf} can have returned the text. */
export function isAuthor(text: string): boolean {
  return /^(?:[a-z\d-]{1,63}: )?[!-'*-~]{1,768}$/.test(text);
}

/**
 * The URI that names the person in a short-lived certificate, with the groups that fit. Undefined if the name is empty
 * or too long.
 */
export function personUri({ name, groups }: Identity): string | undefined {
  let uri = PERSON_URI + new URLSearchParams({ name }).toString();
  if (name === "" || Buffer.byteLength(name) > MAX_IDENTITY_BYTES || uri.length > MAX_PERSON_URI_BYTES)
    return undefined;
  for (const group of groups) {
    const longer = `${uri}&${new URLSearchParams({ group }).toString()}`;
    if (longer.length <= MAX_PERSON_URI_BYTES) uri = longer;
  }
  return uri;
}

/** Reads {@link personUri} from Node's `subjectaltname` string. Undefined unless it has exactly one. */
export function personOf(subjectAltName: string | undefined): Identity | undefined {
  const start = `URI:${PERSON_URI}`;
  const [only, other] = (subjectAltName ?? "").split(", ").filter((one) => one.startsWith(start));
  const fields = new URLSearchParams(only?.slice(start.length));
  const name = fields.get("name") ?? "";
  const isValid = other === undefined && name !== "" && Buffer.byteLength(name) <= MAX_IDENTITY_BYTES;
  return isValid ? { name, groups: fields.getAll("group") } : undefined;
}
