/**
 * Terminates TLS and identifies client certificates. The handshake accepts an invalid certificate, so that its holder
 * gets an HTTP error with the reason. A connection therefore proves nothing by itself: only `peerOf` authenticates.
 *
 * A certificate becomes outdated if it expires, or its CA is no longer trusted, while its connection is open. That
 * connection gets one more request and is then closed, so a client with a renewed certificate sees no error. A watch
 * logs in repeatedly, and so ends at its next heartbeat.
 */
import { X509Certificate } from "node:crypto";
import type { IncomingMessage, RequestListener, ServerOptions } from "node:http";
import { createServer, type Server } from "node:https";
import type { Socket } from "node:net";
import { createSecureContext, type PeerCertificate, type SecureContextOptions, type TLSSocket } from "node:tls";
import { PERSON_ROLE, callerOf, callerUri, personOf, type Identity, type Logger, type TlsFiles } from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import { FILTERED_TLS_1_2, TlsSource, checkChainLimits, throttleTlsReads } from "@rhea/rpc";
import { Problem } from "../http/problem.js";
import { unauthenticated } from "./bearer-token.js";

const HANDSHAKE_TIMEOUT_MS = 10_000;
const CLOCK_SKEW_MS = 60_000;

/** A client certificate that was valid at the handshake. */
interface Peer {
  readonly user: string;
  readonly notBeforeMs: number;
  readonly expiresMs: number;
  /** The CA that vouches for it, and must remain an issuer. */
  readonly issuer: X509Certificate;
  /** In a person's certificate, who asks to act as the user. */
  readonly person?: Identity;
}

interface Options {
  readonly clusterId: number;
  readonly logger: Logger;
  /** The CAs of people's certificates. */
  readonly loginCas: () => readonly X509Certificate[];
}

export class HttpsListener {
  readonly #source: TlsSource;
  readonly #extra: TlsSource | undefined;
  readonly #clusterId: number;
  readonly #logger: Logger;
  readonly #loginCas: Options["loginCas"];
  readonly #peers = new WeakMap<Socket, Peer | Problem>();
  /**
   * By connection with an outdated certificate, the one request that it may still make; null once that has logged in.
   */
  readonly #lastRequests = new WeakMap<Socket, IncomingMessage | null>();

  /** `extra` is served to clients that ask for one of its names. Throws INVALID_CONFIG for unusable files. */
  constructor(files: TlsFiles, extra: TlsFiles | undefined, { clusterId, logger, loginCas }: Options) {
    this.#source = new TlsSource(files, { logger });
    this.#extra = extra && new TlsSource(extra, { logger });
    this.#clusterId = clusterId;
    this.#logger = logger;
    this.#loginCas = loginCas;
  }

  /** The server reloads its files until it closes. */
  createServer(options: ServerOptions, listener: RequestListener): Server {
    const extra = this.#extra;
    let extraContext = extra && createSecureContext(contextOptions(extra));
    const server = createServer({
      ...options,
      ...contextOptions(this.#source),
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
      requestCert: true,
      rejectUnauthorized: false,
      SNICallback: (name, done) => done(null, extra?.material.certificate.checkHost(name) ? extraContext : undefined),
    });
    server.once(
      "close",
      this.#source.retain(() => server.setSecureContext(contextOptions(this.#source))),
    );
    if (extra)
      server.once(
        "close",
        extra.retain(() => (extraContext = createSecureContext(contextOptions(extra)))),
      );
    throttleTlsReads(server, {
      trusted: () => checkChainLimits,
      ownerOf: () => undefined,
      onRefused: (remote, why) => this.#logger.log("debug", "refused a TLS handshake", { remote, why }),
    });
    server.prependListener("tlsClientError", (_error, socket) => socket.destroy());
    server.prependListener("secureConnection", (socket) => {
      const { raw } = (socket.getPeerCertificate() as Partial<PeerCertificate> | null) ?? {};
      if (raw !== undefined) this.#peers.set(socket, this.#identify(socket, new X509Certificate(raw)));
    });
    return server.on("request", (request, response) => {
      const peer = this.#peers.get(request.socket);
      // The client may have a renewed certificate, which it can present only in a new handshake.
      if (peer instanceof Problem || (peer !== undefined && this.#isOutdated(peer))) {
        response.setHeader("connection", "close");
        // A person could keep the connection idle, and make that request long after the access has ended.
        const isPerson = !(peer instanceof Problem) && peer.person !== undefined;
        if (!isPerson && !this.#lastRequests.has(request.socket)) this.#lastRequests.set(request.socket, request);
      }
      listener(request, response);
    });
  }

  /**
   * The connection's certificate; undefined without one. Throws a Problem if the certificate is refused.
   */
  peerOf(request: IncomingMessage): Peer | undefined {
    const peer = this.#peers.get(request.socket);
    if (peer instanceof Problem) throw peer;
    if (peer === undefined || !this.#isOutdated(peer)) return peer;
    if (this.#lastRequests.get(request.socket) !== request)
      throw new Problem("UNAVAILABLE", "this connection's certificate has expired, or its CA was retired: reconnect");
    this.#lastRequests.set(request.socket, null);
    return peer;
  }

  #identify(socket: TLSSocket, certificate: X509Certificate): Peer | Problem {
    const caller = callerOf(certificate.subjectAltName);
    if (caller?.role === PERSON_ROLE && caller.clusterId === this.#clusterId)
      return this.#identifyPerson(caller.name, certificate);
    if (!socket.authorized)
      return unauthenticated(
        `the client certificate is not valid for this cluster's CA: ${String(socket.authorizationError)}`,
      );
    const { cas } = this.#source.material;
    const issuer = cas.issuerOf(socket);
    if (issuer === undefined) return unauthenticated(`the client certificate ${cas.describeRefusal(socket)}`);
    if (caller?.role !== "client" || caller.clusterId !== this.#clusterId) {
      const expected = callerUri({ clusterId: this.#clusterId, role: "client", name: "USER" });
      const named = caller?.role ? callerUri(caller) : "no role";
      return new Problem(
        "PERMISSION_DENIED",
        `the client certificate names ${named}, but the gateway serves only this cluster's users: ${expected}`,
        caller?.role ? { caller: { user: named } } : {},
      );
    }
    return {
      user: caller.name,
      notBeforeMs: cas.issuedAtMs(certificate.raw),
      expiresMs: Date.parse(certificate.validTo),
      issuer,
    };
  }

  /** OpenSSL does not know the login CAs, but the handshake has proved that the client holds the certificate's key. */
  #identifyPerson(user: string, certificate: X509Certificate): Peer | Problem {
    const issuer = this.#loginCas().find((ca) => certificate.checkIssued(ca) && certificate.verify(ca.publicKey));
    const person = personOf(certificate.subjectAltName);
    const [notBeforeMs, expiresMs] = [Date.parse(certificate.validFrom), Date.parse(certificate.validTo)];
    const nowMs = nodeClock.wallMs();
    if (issuer === undefined)
      return unauthenticated("the person's certificate is not signed by the gateway's login CA");
    if (person === undefined) return unauthenticated("the person's certificate names nobody");
    if (!(notBeforeMs <= nowMs + CLOCK_SKEW_MS && nowMs < expiresMs))
      return unauthenticated("the person's certificate has expired, or is not valid yet: get a new one");
    return { user, person, notBeforeMs, expiresMs, issuer };
  }

  #isOutdated({ expiresMs, issuer, person }: Peer): boolean {
    if (expiresMs < nodeClock.wallMs()) return true;
    if (person === undefined) return !this.#source.material.cas.hasIssuer(issuer);
    return !this.#loginCas().some(({ raw }) => raw.equals(issuer.raw));
  }
}

/** Many load balancers reach their backends only by TLS 1.2. */
function contextOptions({ material }: TlsSource): SecureContextOptions {
  return { ...material.options, ...FILTERED_TLS_1_2 };
}
