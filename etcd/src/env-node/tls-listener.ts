/** The port's TLS. It asks every client for a certificate, and names and trusts no CA: each keyspace has its own. */
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from "node:tls";
import type { Logger, TlsFiles } from "@rhea/common";
import { SCREENED_TLS_1_2, TlsSource, checkPlainChain, readInTurns } from "@rhea/common/env-node";

export interface TlsListener {
  readonly server: Server;
  /** From now on decrypting takes the time of this keyspace, not that of strangers. */
  charge(socket: TLSSocket, keyspace: string): void;
  /** Stops looking at the files. */
  release(): void;
}

/** Throws INVALID_CONFIG for files that cannot be used. */
export function createTlsListener(
  files: TlsFiles,
  logger: Logger,
  onRefused: (remote: string | undefined, why: string) => void,
): TlsListener {
  const source = new TlsSource(files, { logger });
  // etcd's clients before 3.4.25 and 3.5.8 speak nothing newer than TLS 1.2.
  const context = (): SecureContextOptions => ({ ...source.material.options, ...SCREENED_TLS_1_2, ca: [] });
  // HTTP/1.1 is for health and metrics.
  const ALPNProtocols = ["h2", "http/1.1"];
  // A paused socket must stop at once. By default one of TLS keeps up to 65,536 records of one byte, each in a buffer of its own.
  const highWaterMark = 1;
  const server = createServer({
    ...context(),
    ALPNProtocols,
    highWaterMark,
    requestCert: true,
    rejectUnauthorized: false,
  });
  const charge = readInTurns(server, {
    trusted: () => checkPlainChain,
    // No keyspace has this name.
    ownerOf: () => "",
    onRefused,
    onEnded: (keyspace, why) => logger.log("warn", "ended a connection of an etcd client", { keyspace, why }),
  });
  server.on("secureConnection", (socket) => {
    // The option reaches only the sockets of TCP.
    (socket as unknown as { _readableState: { highWaterMark: number } })._readableState.highWaterMark = highWaterMark;
  });
  server.on("tlsClientError", ({ code }: NodeJS.ErrnoException, socket) => {
    // Not for probes, which only connect.
    if (code?.startsWith("ERR_SSL") === true) onRefused(undefined, `the TLS handshake failed: ${code}`);
    socket.destroy();
  });
  return { server, charge, release: source.retain(() => server.setSecureContext(context())) };
}
