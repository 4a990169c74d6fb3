/**
 * The CAs of guests, which are other clusters that share this PD. TLS accepts any trusted CA; this lets the server
 * restrict each CA to its own cluster.
 */
import { X509Certificate } from "node:crypto";
import { RheaError, countPemBlocks, pemCertificates, type Logger } from "@rhea/common";
import { CaFile } from "../tls/ca-file.js";

/** Per guest. Enough to rotate CAs that have intermediates. */
const MAX_AUTHORITIES = 12;

/** Reads a guest's CAs from PEM. Throws INVALID_ARGUMENT. */
export function readAuthorities(pem: string): readonly X509Certificate[] {
  const refuse = (why: string, cause?: unknown) =>
    new RheaError("INVALID_ARGUMENT", `a guest's CA file must hold 1 to ${MAX_AUTHORITIES} CAs in PEM: ${why}`, {
      cause,
    });
  const blocks = pemCertificates(pem);
  const begins = countPemBlocks(pem);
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
  #guests = new Map<number, { readonly pem: string; readonly cas: CaFile }>();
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

  all(): readonly CaFile[] {
    return [...this.#guests.values()].map(({ cas }) => cas);
  }

  /** Undefined if the cluster is not a guest. */
  of(clusterId: number | undefined): CaFile | undefined {
    return clusterId === undefined ? undefined : this.#guests.get(clusterId)?.cas;
  }

  #read(clusterId: number, pem: string) {
    try {
      return { pem, cas: new CaFile(pem, readAuthorities(pem)) };
    } catch (error) {
      this.#logger.log("error", "a guest's CAs are not trusted", { clusterId, error: RheaError.from(error).message });
      return { pem, cas: new CaFile("") };
    }
  }
}
