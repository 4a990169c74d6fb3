/**
 * gRPC calls to one keyspace, over Node's HTTP/2. Without TLS a connection selects its keyspace with a line before the
 * HTTP/2 preface, which grpc-js cannot send.
 */
import { connect, type ClientHttp2Session, type IncomingHttpHeaders } from "node:http2";
import { connect as connectTcp, isIP, type Socket } from "node:net";
import { connect as connectTls, type DetailedPeerCertificate } from "node:tls";
import { MessageAssembler, RheaError, asBuffer, splitAddress, withGrpcPrefix, type ErrorCode } from "@rhea/common";
import { CaFile, checkServerIdentity } from "@rhea/rpc";
import type { KeyspaceTarget } from "../data/index.js";

const TIMEOUT_MS = 5_000;
/** By gRPC status. All others are OPERATION_REFUSED. */
const CODES: Readonly<Record<string, ErrorCode>> = {
  5: "NOT_FOUND",
  7: "PERMISSION_DENIED",
  14: "UNAVAILABLE",
  16: "PERMISSION_DENIED",
};

/**
 * Connects on demand, and moves to the next address after UNAVAILABLE. All calls share one session, so a timeout or
 * UNAVAILABLE in one fails the others too, including watches. Nothing is retried here, and a failed call may have been
 * applied.
 */
export class EtcdChannel {
  /** etcd's auth token, sent with every call unless it is empty. */
  token = "";
  readonly #target: KeyspaceTarget;
  #session: ClientHttp2Session | undefined;
  #connections = 0;
  #isClosed = false;

  constructor(target: KeyspaceTarget) {
    this.#target = target;
  }

  /**
   * Sends one request and yields the responses. With a signal, the call is a stream that stays open until it aborts.
   * The timeout then covers only its first response. Errors must keep the server's text, by which `keyspace-store.ts`
   * recognizes a needed login and too many operations.
   */
  async *call(method: string, request: Uint8Array, signal?: AbortSignal): AsyncGenerator<Buffer, void> {
    const { name, timeoutMs = TIMEOUT_MS } = this.#target;
    const session = this.#connect();
    const timer = setTimeout(() => session.destroy(new Error(`no response within ${timeoutMs} ms`)), timeoutMs);
    try {
      const headers = {
        ":method": "POST",
        ":path": `/etcdserverpb.${method}`,
        "content-type": "application/grpc",
        te: "trailers",
        ...(this.token !== "" && { token: this.token }),
      };
      const stream = session.request(headers, signal && { signal });
      stream.on("error", () => undefined); // an abort can raise one after the loop below has ended
      let status: IncomingHttpHeaders = {};
      for (const event of ["response", "trailers"])
        stream.on(event, (received: IncomingHttpHeaders) => (status = received));
      const frame = withGrpcPrefix(request);
      if (signal === undefined) stream.end(frame);
      else stream.write(frame);
      for await (const message of splitMessages(stream)) {
        if (signal !== undefined) clearTimeout(timer);
        yield message;
      }
      const { "grpc-status": code = "14", "grpc-message": text = "the connection was closed" } = status;
      if (code !== "0")
        throw new RheaError(
          CODES[String(code)] ?? "OPERATION_REFUSED",
          `keyspace ${name}: ${decodeURIComponent(String(text))}`,
        );
    } catch (cause) {
      if (signal?.aborted === true) return;
      const error =
        cause instanceof RheaError
          ? cause
          : new RheaError("UNAVAILABLE", `keyspace ${name}: ${RheaError.from(cause).message}`, { cause });
      if (error.code === "UNAVAILABLE") session.destroy();
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#session?.destroy();
  }

  #connect(): ClientHttp2Session {
    const { name, addresses } = this.#target;
    if (this.#isClosed) throw new RheaError("SHUTTING_DOWN", `keyspace ${name}: the connection is closed`);
    if (this.#session?.closed === false && !this.#session.destroyed) return this.#session;
    const address = addresses[this.#connections++ % addresses.length];
    if (address === undefined) throw new RheaError("UNAVAILABLE", `keyspace ${name}: no store serves etcd's API`);
    this.#session = connect(`http://${address}`, { createConnection: () => openSocket(this.#target, address) });
    return this.#session.on("error", () => undefined); // its calls fail with the same error
  }
}

function openSocket({ name, dial, tls }: KeyspaceTarget, address: string): Socket {
  const dialed = dial?.(address) ?? address;
  const to = dialed.startsWith("unix:") ? { path: dialed.slice("unix:".length) } : splitAddress(dialed);
  if (tls === undefined) {
    const socket = connectTcp(to);
    socket.write(`KEYSPACE ${name}\n`);
    return socket;
  }
  const { host } = splitAddress(address);
  const cas = new CaFile(tls.ca);
  return connectTls({
    ...to,
    ...tls,
    ...(isIP(host) === 0 && { servername: host }),
    ALPNProtocols: ["h2"],
    checkServerIdentity: (_name, certificate) => {
      // Node passes the whole chain.
      const peer = { getPeerCertificate: () => certificate as DetailedPeerCertificate };
      if (!cas.accepts(peer)) return new Error(`the certificate of ${address} ${cas.describeRefusal(peer)}`);
      return checkServerIdentity(host, certificate);
    },
  });
}

async function* splitMessages(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const messages = new MessageAssembler();
  for await (const chunk of chunks) {
    messages.push(chunk);
    for (let message; (message = messages.shift());) yield asBuffer(message);
  }
}
