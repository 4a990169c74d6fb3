/**
 * The CAs of guests, which are other clusters that share this PD. TLS accepts any trusted CA; this lets the server
 * restrict each CA to its own cluster.
 */
import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";
import { RheaError, type Logger } from "@rhea/common";
import { certificateOf } from "../tls/handshake-filter.js";

/** Per guest. Enough to rotate CAs that have intermediates. */
const MAX_AUTHORITIES = 12;
/** The longest chain that a handshake may present (`CHAIN_CERTIFICATES` in `handshake-filter.ts`), plus its root. */
const MAX_CHAIN = 7;

/** Reads a guest's CAs from PEM. Throws INVALID_ARGUMENT. */
export function readAuthorities(pem: string): readonly X509Certificate[] {
  const refuse = (why: string, cause?: unknown) =>
    new RheaError("INVALID_ARGUMENT", `a guest's CA file must hold 1 to ${MAX_AUTHORITIES} CAs in PEM: ${why}`, {
      cause,
    });
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? [];
  const begins = pem.split("-----BEGIN ").length - 1;
  if (blocks.length === 0 || blocks.length !== begins || begins > MAX_AUTHORITIES)
    throw refuse(`it has ${blocks.length} whole certificates in ${begins} blocks`);
  return blocks.map((block, at) => {
    let certificate: X509Certificate;
    try {
      certificate = new X509Certificate(block);
    } catch (cause) {
      throw refuse(`certificate ${at + 1} cannot be read`, cause);
    }
    if (!certificate.ca) throw refuse(`certificate ${at + 1} is not a CA`);
    return certificate;
  });
}

/** The guest CAs that one server trusts. */
export class GuestTrust {
  readonly #logger: Logger;
  #guests = new Map<number, { readonly pem: string; readonly authorities: readonly X509Certificate[] }>();
  /** Never reset, because a guest's connections can outlive its removal. */
  hadGuests = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Replaces all guests' CAs; returns whether anything has changed. */
  set(pems: ReadonlyMap<number, string>): boolean {
    const before = this.#guests;
    if (pems.size === before.size && [...pems].every(([id, pem]) => before.get(id)?.pem === pem)) return false;
    const known = (id: number, pem: string) => (before.get(id)?.pem === pem ? before.get(id) : undefined);
    this.#guests = new Map([...pems].map(([id, pem]) => [id, known(id, pem) ?? this.#read(id, pem)]));
    this.hadGuests = true;
    return true;
  }

  all(): readonly X509Certificate[] {
    return [...this.#guests.values()].flatMap(({ authorities }) => authorities);
  }

  /** Undefined if the cluster is not a guest. */
  of(clusterId: number | undefined): readonly X509Certificate[] | undefined {
    return clusterId === undefined ? undefined : this.#guests.get(clusterId)?.authorities;
  }

  #read(clusterId: number, pem: string) {
    try {
      return { pem, authorities: readAuthorities(pem) };
    } catch (error) {
      this.#logger.log("error", "a guest's CAs are not trusted", { clusterId, error: RheaError.from(error).message });
      return { pem, authorities: [] };
    }
  }
}

/**
 * Whether signatures lead from a peer's certificate to one of these CAs. Node links a chain by names alone, which
 * anybody can copy.
 */
export function chainsTo(peer: DetailedPeerCertificate, authorities: readonly X509Certificate[]): boolean {
  const signs = (issuer: X509Certificate, signed: X509Certificate) =>
    issuer.ca && signed.checkIssued(issuer) && signed.verify(issuer.publicKey);
  let link = peer;
  let certificate = certificateOf(peer.raw);
  for (let length = 1; length < MAX_CHAIN; length++) {
    const signed = certificate;
    if (authorities.some((authority) => signs(authority, signed))) return true;
    const next = link.issuerCertificate as DetailedPeerCertificate | undefined;
    if (next === undefined || next === link) return false;
    [link, certificate] = [next, certificateOf(next.raw)];
    if (!signs(certificate, signed) || Date.parse(certificate.validTo) < Date.now()) return false;
  }
  return false;
}
