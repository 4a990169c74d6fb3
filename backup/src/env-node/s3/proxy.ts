/** Requests through an HTTP proxy: a CONNECT tunnel for https://, and an absolute URL for http:// (RFC 9112, 3.2). */
import { request as httpRequest, type ClientRequest, type OutgoingHttpHeaders } from "node:http";
import { Agent, request as httpsRequest, type RequestOptions } from "node:https";
import { isIP } from "node:net";
import { unescape } from "node:querystring";
import { addAbortSignal, type Duplex } from "node:stream";
import { connect } from "node:tls";
import { RheaError, bareHost, portOfUrl } from "@rhea/common";

type Options = Pick<RequestOptions, "method" | "path" | "signal" | "timeout"> & { headers?: OutgoingHttpHeaders };

/** TLS does not allow an address as the server name. */
const serverName = (url: URL): string => (isIP(bareHost(url.hostname)) === 0 ? url.hostname : "");

function requestToProxy(proxy: URL, options: Options): ClientRequest {
  const credentials = Buffer.from(unescape(`${proxy.username}:${proxy.password}`)).toString("base64");
  const headers = {
    ...options.headers,
    ...(proxy.username !== "" && { "proxy-authorization": `Basic ${credentials}` }),
  };
  if (proxy.protocol === "http:") return httpRequest(proxy.origin, { ...options, headers });
  // Node would otherwise check the proxy's certificate against the Host header, which names the target.
  return httpsRequest(proxy.origin, { ...options, headers, servername: serverName(proxy) });
}

export function proxyRefusal(proxy: URL, target: URL, status: number): RheaError {
  const advice = status === 407 ? ": check USER:PASSWORD@ in HTTPS_PROXY or HTTP_PROXY" : "";
  return new RheaError(
    status >= 500 || status === 429 ? "UNAVAILABLE" : "INVALID_CONFIG",
    `the proxy ${proxy.origin} answered HTTP ${status} for ${target.origin}${advice}`,
    { details: { summary: `the proxy answered HTTP ${status}${advice}` } },
  );
}

/** The connections to one server through one proxy. Tunnels are kept open between requests. */
export class ProxyAgent extends Agent {
  readonly #proxy: URL;
  readonly #target: URL;
  readonly #limits: Pick<Options, "signal" | "timeout">;

  /** `limits` apply while a tunnel is being opened. */
  constructor(proxy: URL, target: URL, limits: Pick<Options, "signal" | "timeout">) {
    super({ keepAlive: true, timeout: limits.timeout });
    this.#proxy = proxy;
    this.#target = target;
    this.#limits = limits;
  }

  request(url: URL, options: Options): ClientRequest {
    if (url.protocol === "https:") return httpsRequest(url, { ...options, agent: this });
    return requestToProxy(this.#proxy, { ...options, path: url.href, headers: { ...options.headers, host: url.host } });
  }

  override createConnection(_options: RequestOptions, done: (error: Error | null, socket: Duplex) => void): undefined {
    const target = this.#target;
    const { timeout = 0, signal } = this.#limits;
    const host = `${target.hostname}:${portOfUrl(target)}`;
    // Node's types demand a socket even with an error.
    const fail = done as (error: Error) => void;
    const request = requestToProxy(this.#proxy, { ...this.#limits, method: "CONNECT", path: host, headers: { host } });
    request.on("error", fail);
    request.on("timeout", () => request.destroy(new Error(`stalled for ${timeout} ms`)));
    request.on("connect", ({ statusCode = 0 }, socket) => {
      socket.setTimeout(0);
      if (statusCode === 200) {
        const tls = connect({ socket, host: bareHost(target.hostname), servername: serverName(target) });
        const giveUp = () => tls.destroy(new Error(`stalled for ${timeout} ms`));
        tls.setTimeout(timeout).on("timeout", giveUp).on("error", fail);
        if (signal !== undefined) addAbortSignal(signal, tls);
        // Node hangs up on a socket that has unread bytes when a request gets it, as it can during the handshake.
        tls.once("secureConnect", () => done(null, tls.off("timeout", giveUp).off("error", fail)));
        return;
      }
      socket.destroy();
      fail(proxyRefusal(this.#proxy, target, statusCode));
    });
    request.end();
  }
}
