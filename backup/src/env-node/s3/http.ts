/**
 * The SDK's request handler. The default handler has no proxy support, and writes a body in one piece, so that its
 * socket timeout cannot tell a slow TLS upload from a stalled one. Redirects are not followed.
 */
import { request as httpRequest, type ClientRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { Readable } from "node:stream";
import type { HttpRequest } from "@smithy/core/protocols";
import { systemErrorCode, RheaError } from "@rhea/common";
import { loadSdk } from "./load-sdk.js";
import { chooseProxy } from "./proxy-settings.js";
import { ProxyAgent, proxyRefusal } from "./proxy.js";
import type { S3Settings } from "./settings.js";

export interface HttpOptions {
  /** Ends current and later requests with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
  /** An attempt fails when no byte has moved for this long. Defaults to 20,000. */
  readonly idleTimeoutMs?: number;
}

export interface BufferedResponse {
  readonly statusCode: number;
  readonly headers: Record<string, string>;
  readonly body: Readable;
  /** The whole body, which stays readable after the SDK has consumed `body`. */
  readonly bytes: Buffer;
}

export const IDLE_TIMEOUT_MS = 20_000;
const UPLOAD_CHUNK_BYTES = 64 * 1024;

function connectionError(url: URL, proxy: URL | undefined, cause: unknown): RheaError {
  if (cause instanceof RheaError) return cause;
  const origin = proxy === undefined ? url.origin : `${url.origin} through the proxy ${proxy.origin}`;
  const code = systemErrorCode(cause);
  const reason = RheaError.from(cause).message.trim() || code;
  const misconfigured = (message: string) => new RheaError("INVALID_CONFIG", message, { cause });
  if (/SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY)/.test(code)) {
    return misconfigured(
      `the certificate of ${origin} is not trusted (${reason}): set NODE_EXTRA_CA_CERTS to a PEM file with its CA`,
    );
  }
  if (code.includes("CERT")) return misconfigured(`the certificate of ${origin} is not valid: ${reason}`);
  if (/wrong version number|packet length too long/.test(reason)) {
    return misconfigured(`${origin} does not serve TLS: check the port, or use http://`);
  }
  return new RheaError("UNAVAILABLE", `the connection to ${origin} failed: ${reason}`, { cause });
}

/** Over TLS, only a completed write resets the socket's idle timer. */
function* uploadChunks(body: Uint8Array | string): Generator<Uint8Array> {
  const bytes = typeof body === "string" ? Buffer.from(body) : body;
  for (let at = 0; at < bytes.length; at += UPLOAD_CHUNK_BYTES) yield bytes.subarray(at, at + UPLOAD_CHUNK_BYTES);
}

/** Resolves once the whole response has arrived, whatever its status. */
function exchange(request: ClientRequest, body: Uint8Array | string = ""): Promise<BufferedResponse> {
  return new Promise((resolve, reject) => {
    request.on("error", reject);
    request.on("response", (response) => {
      const chunks: Buffer[] = [];
      response.on("error", reject);
      response.on("data", (chunk: Buffer) => chunks.push(chunk));
      response.on("end", () => {
        const bytes = Buffer.concat(chunks);
        const headers = Object.fromEntries(Object.entries(response.headers).map(([key, text]) => [key, String(text)]));
        resolve({ statusCode: response.statusCode ?? 0, headers, bytes, body: Readable.from(bytes) });
        // A server may refuse an upload without reading it.
        if (!request.writableFinished) request.destroy();
      });
    });
    Readable.from(uploadChunks(body)).pipe(request);
  });
}

/** Sends every request to the origin of `target`. Throws INVALID_CONFIG for invalid proxy settings. */
export function requestHandler(
  target: URL,
  options: HttpOptions & S3Settings,
): { handle(request: HttpRequest): Promise<{ response: BufferedResponse }> } {
  const { signal, idleTimeoutMs: timeout = IDLE_TIMEOUT_MS } = options;
  const proxy = chooseProxy(target, options);
  const agent = proxy && new ProxyAgent(proxy, target, { signal, timeout });
  const open = target.protocol === "https:" ? httpsRequest : httpRequest;
  return {
    async handle({ method, path, query, headers, body }) {
      const url = new URL(target.origin + path);
      url.search = (await loadSdk()).buildQueryString(query);
      const settings = { method, headers, signal, timeout };
      const request = agent?.request(url, settings) ?? open(url, settings);
      request.on("timeout", () => request.destroy(new Error(`stalled for ${timeout} ms`)));
      const response = await exchange(request, body as Uint8Array | string | undefined).catch((cause: unknown) => {
        throw connectionError(url, proxy, cause);
      });
      if (proxy && response.statusCode === 407) throw proxyRefusal(proxy, url, 407);
      return { response };
    },
  };
}
