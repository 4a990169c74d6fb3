/**
 * Caller identity and role-based authorization. The identity is a URI in the certificate's SANs:
 * `rhea://<cluster id>/<role>/<name>`.
 */
import { splitAddress } from "./address.js";
import { RheaError } from "./errors.js";

/** An authenticated process or user. */
export interface Caller {
  readonly clusterId: number;
  readonly role: string;
  readonly name: string;
  /** The Unix time from which its certificate is valid, or of its request if that was earlier. Absent without TLS. */
  readonly notBeforeMs?: number;
  /** Whether its certificate is valid for this host. Absent without TLS. */
  readonly servesAt?: (host: string) => boolean;
  /**
   * It belongs to a guest (another cluster that shares the PD being called), and that cluster's CA signed its
   * certificate.
   */
  readonly isGuest?: boolean;
  /** Without TLS, it has proved nothing. `name` then only says so, for refusals. */
  readonly isAnonymous?: boolean;
  /** Its certificate is the gateway's copy of a user's. */
  readonly isGateway?: boolean;
  /** The person or job for whom the gateway makes this call. */
  readonly author?: string;
}

/** In a method's `callers`: the server's own role. Used for raft between stores, and between PD members. */
export const SAME_ROLE = "same role";

const URI_PATTERN = /^rhea:\/\/([1-9]\d{0,15})\/([a-z]+)\/([a-z0-9.-]+)$/;

/** The URI that a certificate names its owner by. */
export function callerUri({ clusterId, role, name }: Caller): string {
  return `rhea://${clusterId}/${role}/${name}`;
}

/** Without TLS there is no URI, and the cluster is not named. */
const describe = (caller: Caller): string =>
  caller.clusterId === 0 ? `${caller.role} (${caller.name})` : callerUri(caller);

/**
 * The identity of a certificate with a malformed URI. It has no rights, so that a typo cannot grant more than the
 * intended role. It is compared by reference, so a `Caller` with an empty role must not be copied.
 */
const INVALID_IDENTITY: Caller = { clusterId: 0, role: "", name: "" };

/** Parses Node's `subjectaltname` string. Undefined if it has no `rhea:` URI. */
export function callerOf(subjectAltName: string | undefined): Caller | undefined {
  const [only, ...more] = (subjectAltName ?? "").split(", ").filter((name) => /^URI:"?rhea:/i.test(name));
  if (only === undefined) return undefined;
  const [, clusterId, role, name] = URI_PATTERN.exec(only.slice("URI:".length)) ?? [];
  if (more.length > 0 || clusterId === undefined || role === undefined || name === undefined) return INVALID_IDENTITY;
  return { clusterId: Number(clusterId), role, name };
}

/** The authorization fields of an `RpcMethod`. */
interface GuardedMethod {
  readonly path: string;
  readonly callers?: readonly string[];
  readonly isForGuests?: boolean;
}

/**
 * Returns why `caller` is denied, or undefined. `own` is the server's identity; without one, SAME_ROLE matches stores
 * and PD members.
 */
export function whyRefused(
  { path, callers, isForGuests }: GuardedMethod,
  caller: Caller,
  own: Caller | undefined,
): string | undefined {
  if (caller === INVALID_IDENTITY || own === INVALID_IDENTITY) {
    const whose = caller === INVALID_IDENTITY ? "caller's" : "server's";
    const form = "exactly one URI rhea://<cluster id>/<role>/<name>, in lower case";
    return `${path}: the ${whose} certificate needs ${form}`;
  }
  const refuse = (why: string) => `${path}: ${describe(caller)} may not call it: ${why}`;
  if (caller.isGuest === true) {
    if (isForGuests !== true) return refuse("its cluster is a guest of this PD, and only the host may");
  } else if (own !== undefined && caller.clusterId !== own.clusterId) return refuse(`this is cluster ${own.clusterId}`);
  const allowed = callers?.flatMap((role) => (role === SAME_ROLE ? (own?.role ?? ["store", "pd"]) : role));
  if (allowed === undefined || allowed.includes(caller.role)) return undefined;
  return refuse(`it requires the role ${allowed.join(" or ")}`);
}

/** {@link whyRefused} as PERMISSION_DENIED. */
export function refusalOf(...call: Parameters<typeof whyRefused>): RheaError | undefined {
  const why = whyRefused(...call);
  return why === undefined ? undefined : new RheaError("PERMISSION_DENIED", why);
}

/** Throws PERMISSION_DENIED if the name or addresses that a caller claims do not match its certificate. */
export function requireOwnName(
  caller: Caller | undefined,
  {
    name,
    address = "",
    raftAddress = "",
  }: { readonly name: string; readonly address?: string; readonly raftAddress?: string },
): void {
  if (caller === undefined) return;
  const refuse = (what: string) =>
    new RheaError("PERMISSION_DENIED", `${describe(caller)} may not speak for ${what}: its certificate names another`);
  if (caller.name !== name) throw refuse(name);
  for (const { host } of [address, raftAddress].map(splitAddress))
    if (host !== "" && caller.servesAt?.(host) === false) throw refuse(`the host ${host}`);
}
