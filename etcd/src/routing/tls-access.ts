/**
 * Decides whether a TLS client may connect to a keyspace. The replica checks the resulting identity again for every
 * call.
 */
import { RheaError } from "@rhea/common";
import { KeyspaceState as Phase, keyspaceNameProblem, type KeyspaceRecord } from "@rhea/proto";
import type { ClientCertificate } from "../call.js";
import { NO_CERTIFICATE, accessProblem, classifyCa, type AccessPolicy, type Identity } from "../state/client-access.js";
import { digestOf } from "../state/keyspace-state.js";

type Policy = AccessPolicy & Pick<KeyspaceRecord, "state">;

interface PolicySource {
  /** From this store's replica, which may be stale but needs no quorum. */
  local(keyspace: string): Policy | undefined;
  /** From the leader. */
  current(keyspace: string): Promise<Policy>;
}

const ROUTE_ADVICE = "passwords, intermediates and shared CAs need the keyspace's own port or server name";
const ANONYMOUS: Identity = { user: "", authority: NO_CERTIFICATE, hasSharedCa: false };

const casOf = (policy: Policy | undefined) => policy?.settings?.clientCas?.certificates ?? [];
const denied = (why: string) => new RheaError("PERMISSION_DENIED", why);

export class TlsAccess {
  readonly #policies: PolicySource;

  constructor(policies: PolicySource) {
    this.#policies = policies;
  }

  async clientCas(keyspace: string): Promise<readonly Uint8Array[]> {
    return casOf(this.#local(keyspace) ?? (await this.#policies.current(keyspace)));
  }

  /**
   * Without `selected`, the certificate's issuer names the keyspace. Rejects with PERMISSION_DENIED, or with another
   * code if a retry may help.
   */
  async admit(
    certificate: ClientCertificate | undefined,
    selected: string | undefined,
  ): Promise<{ keyspace: string; identity: Identity }> {
    const keyspace = selected ?? certificate?.issuer;
    if (keyspace === undefined) throw denied(`the client sent no certificate; ${ROUTE_ADVICE}`);
    if (keyspaceNameProblem(keyspace) !== undefined)
      throw denied(`the certificate's issuer names no keyspace; ${ROUTE_ADVICE}`);
    const local = this.#local(keyspace);
    let identity = local && identify(local, selected, certificate);
    if (typeof identity === "object") return { keyspace, identity };
    const current = await this.#policies.current(keyspace);
    identity = identify(current, selected, certificate);
    if (typeof identity === "object") return { keyspace, identity };
    // The handshake verified the chain against the local replica's CAs.
    const wasStale = local !== undefined && !Buffer.concat(casOf(local)).equals(Buffer.concat(casOf(current)));
    if (wasStale && certificate?.chainError !== undefined)
      throw new RheaError("UNAVAILABLE", `the client CAs of keyspace ${keyspace} are changing`);
    throw denied(selected === undefined ? `${identity}; ${ROUTE_ADVICE}` : identity);
  }

  /** True only if the leader confirms that the identity is no longer admitted. */
  async isLockedOut(keyspace: string, identity: Identity): Promise<boolean> {
    const { authority } = identity;
    const admits = (policy: Policy): boolean =>
      (authority === NO_CERTIFICATE || casOf(policy).some((ca) => digestOf(ca) === authority)) &&
      accessProblem(policy, identity) === undefined;
    const local = this.#local(keyspace);
    if (local !== undefined && admits(local)) return false;
    return this.#policies.current(keyspace).then(
      (current) => !admits(current),
      () => false,
    );
  }

  #local(keyspace: string): Policy | undefined {
    const policy = this.#policies.local(keyspace);
    return policy?.state === Phase.KEYSPACE_ABSENT ? undefined : policy;
  }
}

/** A string is the reason for a refusal. It does not reveal whether the keyspace exists. */
function identify(
  policy: Policy,
  selected: string | undefined,
  certificate: ClientCertificate | undefined,
): Identity | string {
  if (certificate === undefined) return accessProblem(policy, ANONYMOUS) ?? ANONYMOUS;
  const keyspace = selected ?? certificate.issuer;
  const { chainError, commonName: user } = certificate;
  if (chainError !== undefined)
    return `the client CAs of keyspace ${keyspace} do not verify the certificate: ${chainError}`;
  let problem: string | undefined;
  for (const ca of casOf(policy)) {
    if (!certificate.isSignedBy(ca)) continue;
    // An issuer that selected the keyspace has its name, which saves parsing the CA.
    const identity = {
      user,
      authority: digestOf(ca),
      hasSharedCa: selected !== undefined && classifyCa(ca, keyspace) !== "own",
    };
    problem = accessProblem(policy, identity);
    if (problem === undefined) return identity;
  }
  return problem ?? `no client CA of a keyspace named ${keyspace} has signed the certificate`;
}
