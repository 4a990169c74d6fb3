/**
 * Terminates TLS for the etcd port. Where a dedicated port or the server name (SNI) selects the keyspace, OpenSSL
 * verifies the client's chain against that keyspace's CAs. Otherwise the handshake trusts no CA. It succeeds in either
 * case, so that a refused client can be told why.
 */
import type { Socket } from "node:net";
import { createSecureContext, createServer } from "node:tls";
import type { SecureContext, SecureContextOptions, Server, TLSSocket, TlsOptions } from "node:tls";
import { RheaError, asBuffer, type Logger, type TlsFiles } from "@rhea/common";
import {
  FILTERED_TLS_1_2,
  TlsSource,
  checkChainLimits,
  setReadableHighWaterMark,
  throttleTlsReads,
  trustAnchorOf,
} from "@rhea/rpc";
import type { KeyspaceRoute } from "@rhea/proto";
import type { Verification } from "./client-certificate.js";

/** A completed handshake. */
export interface Handshake {
  readonly socket: TLSSocket;
  readonly tcp: Socket;
  /** Absent if neither port nor server name selects a keyspace. */
  readonly selected?: {
    readonly keyspace: string;
    readonly route: Partial<KeyspaceRoute>;
    readonly verification: Verification;
  };
  /** Charges further decryption to this keyspace instead of to unauthenticated peers. */
  readonly chargeTo: (keyspace: string) => void;
}

interface Dependencies {
  readonly logger: Logger;
  readonly keyspaceOf: (serverName: string) => string | undefined;
  readonly clientCas: (keyspace: string) => Promise<readonly Uint8Array[]>;
  readonly tcpOf: (socket: TLSSocket) => Socket | undefined;
  readonly onSecured: (handshake: Handshake) => void;
  readonly onRefused: (remote: string | undefined, why: string) => void;
}

/** A paused socket must stop at once. By default, a TLS socket buffers up to 65,536 one-byte records. */
const HIGH_WATER_MARK = 1;
const MAX_CACHED_CONTEXTS = 1_024;

export class TlsListener {
  /** Stops polling the certificate files. */
  readonly release: () => void;
  readonly #source: TlsSource;
  readonly #deps: Dependencies;
  readonly #shared: Server;
  /** By keyspace. A client that dials an IP address sends no SNI, so these servers' default context has the CAs. */
  readonly #dedicated = new Map<string, { readonly server: Server; anchors: string }>();
  /** For SNI, by their trust anchors. */
  readonly #contexts = new Map<string, SecureContext>();
  readonly #intermediates = new WeakMap<Socket, readonly Buffer[]>();

  /** Throws INVALID_CONFIG for files that cannot be used. */
  constructor(files: TlsFiles, deps: Dependencies) {
    this.#deps = deps;
    this.#source = new TlsSource(files, { logger: deps.logger });
    this.#shared = this.#createServer(undefined, {
      SNICallback: (name, done) => {
        const keyspace = deps.keyspaceOf(name);
        if (keyspace === undefined) done(null);
        else
          this.#contextOf(keyspace).then(
            (context) => done(null, context),
            (error: unknown) => done(RheaError.from(error)),
          );
      },
    });
    this.release = this.#source.retain(() => {
      this.#contexts.clear();
      this.#shared.setSecureContext(this.#options(""));
      for (const { server, anchors } of this.#dedicated.values()) server.setSecureContext(this.#options(anchors));
    });
  }

  /** Starts a handshake. `keyspace` is that of a dedicated port. Rejects if its CAs cannot be looked up. */
  async accept(tcp: Socket, keyspace: string | undefined): Promise<void> {
    const server = keyspace === undefined ? this.#shared : await this.#dedicatedServer(keyspace);
    if (!tcp.destroyed) server.emit("connection", tcp);
  }

  async #dedicatedServer(keyspace: string): Promise<Server> {
    const anchors = trustAnchors(await this.#deps.clientCas(keyspace));
    const known = this.#dedicated.get(keyspace) ?? { server: this.#createServer(keyspace), anchors: "" };
    if (known.anchors !== anchors) known.server.setSecureContext(this.#options(anchors));
    this.#dedicated.set(keyspace, { ...known, anchors });
    return known.server;
  }

  async #contextOf(keyspace: string): Promise<SecureContext> {
    const anchors = trustAnchors(await this.#deps.clientCas(keyspace));
    const context = this.#contexts.get(anchors) ?? createSecureContext(this.#options(anchors));
    if (this.#contexts.size >= MAX_CACHED_CONTEXTS) this.#contexts.clear();
    this.#contexts.set(anchors, context);
    return context;
  }

  /**
   * etcd's clients before 3.4.25 and 3.5.8 need TLS 1.2. Session resumption is off, so no verification result carries
   * over to another keyspace.
   */
  #options(anchors: string): SecureContextOptions {
    return { ...this.#source.material.options, ...FILTERED_TLS_1_2, ca: anchors === "" ? [] : [anchors] };
  }

  #createServer(dedicatedTo: string | undefined, options?: TlsOptions): Server {
    const { logger, onRefused, onSecured, tcpOf } = this.#deps;
    const server = createServer({
      ...this.#options(""),
      ...options,
      ALPNProtocols: ["h2", "http/1.1"],
      requestCert: true,
      rejectUnauthorized: false,
    });
    const charge = throttleTlsReads(server, {
      trusted: (tcp) => (chain) => {
        checkChainLimits(chain);
        this.#intermediates.set(tcp, chain.slice(1));
      },
      // No keyspace has this name.
      ownerOf: () => "",
      onRefused,
      onEnded: (keyspace, why) => logger.log("warn", "ended a connection of an etcd client", { keyspace, why }),
    });
    server.on("secureConnection", (socket) => {
      setReadableHighWaterMark(socket, HIGH_WATER_MARK);
      const tcp = tcpOf(socket);
      if (tcp === undefined || socket.destroyed) return;
      onSecured({ socket, tcp, chargeTo: (name) => charge(socket, name), ...this.#select(socket, tcp, dedicatedTo) });
      this.#intermediates.delete(tcp);
    });
    server.on("tlsClientError", (error: NodeJS.ErrnoException, socket) => {
      if (error instanceof RheaError) onRefused(undefined, error.message);
      // TCP probes, which only connect, are not logged.
      else if (error.code?.startsWith("ERR_SSL") === true)
        onRefused(undefined, `the TLS handshake failed: ${error.code}`);
      socket.destroy();
    });
    return server;
  }

  #select(socket: TLSSocket, tcp: Socket, dedicatedTo: string | undefined): Pick<Handshake, "selected"> {
    const serverName = "servername" in socket && typeof socket.servername === "string" ? socket.servername : "";
    const keyspace = dedicatedTo ?? this.#deps.keyspaceOf(serverName);
    if (keyspace === undefined) return {};
    const route = dedicatedTo === undefined ? { serverName } : { isDedicatedPort: true };
    const error = socket.authorized ? undefined : String(socket.authorizationError);
    return {
      selected: { keyspace, route, verification: { error, intermediates: this.#intermediates.get(tcp) ?? [] } },
    };
  }
}

/**
 * Returns PEM in which an issuing CA is trusted without its root, as in etcd. Tenants supply CAs, so this throws for
 * those that exceed the size limits of client certificates.
 */
function trustAnchors(cas: readonly Uint8Array[]): string {
  for (const der of cas) checkChainLimits([asBuffer(der)]);
  return cas.map(trustAnchorOf).join("");
}
