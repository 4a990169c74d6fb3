/**
 * HTTP requests and their retries. Not `fetch`, which cannot tell a stalled upload from a slow one. Redirects are not
 * followed.
 */
import { request as httpRequest, type IncomingHttpHeaders } from "node:http";
import { request as httpsRequest } from "node:https";
import { setTimeout } from "node:timers/promises";
import { RheaError } from "@rhea/common";
import { systemErrorCode } from "../system-error.js";
import { chooseProxy } from "./proxy-settings.js";
import { ProxyAgent, proxyRefusal } from "./proxy.js";
import type { S3Settings } from "./settings.js";

export interface HttpOptions {
  /** Ends current and later requests with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
  /** An attempt fails when no byte has moved for this long. Defaults to 20,000. */
  readonly idleTimeoutMs?: number;
  /** The longest wait before the first retry; it doubles with each further one. Defaults to 100. */
  readonly backoffMs?: number;
}

interface HttpRequest {
  readonly method: string;
  readonly url: URL;
  readonly headers: Record<string, string>;
  readonly body?: Uint8Array | string | undefined;
  /** From {@link proxyAgentFor}. Without it, the connection is direct. */
  readonly agent?: ProxyAgent | undefined;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

const IDLE_TIMEOUT_MS = 20_000;
const MAX_ATTEMPTS = 8;
/** No retry starts later than this after the first failure. */
const RETRY_WINDOW_MS = 30_000;

/** Undefined if `target` is reached without a proxy. Throws INVALID_CONFIG. */
export function proxyAgentFor(target: URL, options: HttpOptions & S3Settings): ProxyAgent | undefined {
  const { signal, idleTimeoutMs: timeout = IDLE_TIMEOUT_MS } = options;
  const proxy = chooseProxy(target, options);
  return proxy && new ProxyAgent(proxy, target, { signal, timeout });
}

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

/** One attempt. Resolves once the whole response has arrived, whatever its status. */
export function send(
  { method, url, headers, body, agent }: HttpRequest,
  { signal, idleTimeoutMs = IDLE_TIMEOUT_MS }: HttpOptions,
): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const fail = (cause: unknown) => reject(connectionError(url, agent?.proxy, cause));
    const open = url.protocol === "https:" ? httpsRequest : httpRequest;
    const options = { method, headers, signal, timeout: idleTimeoutMs };
    const request = agent?.request(url, options) ?? open(url, options);
    request.on("response", (response) => {
      if (agent && response.statusCode === 407) fail(proxyRefusal(agent.proxy, url, 407));
      const chunks: Buffer[] = [];
      response.on("error", fail);
      response.on("data", (chunk: Buffer) => chunks.push(chunk));
      response.on("end", () => {
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks) });
        // A server may refuse an upload without reading it.
        if (!request.writableFinished) request.destroy();
      });
    });
    request.on("error", fail);
    request.on("timeout", () => request.destroy(new Error(`stalled for ${idleTimeoutMs} ms`)));
    request.end(body);
  });
}

/** Repeats `attempt` after retryable errors, with exponential backoff and jitter. `action` completes "cannot ...". */
export async function withRetries<T>(
  action: string,
  { signal, backoffMs = 100 }: HttpOptions,
  attempt: () => Promise<T>,
): Promise<T> {
  let deadline: number | undefined;
  for (let attempts = 1; ; attempts++) {
    try {
      signal?.throwIfAborted();
      if (attempts > 1) await setTimeout(backoffMs * 2 ** (attempts - 2) * (1 - Math.random() / 2), null, { signal });
      return await attempt();
    } catch (cause) {
      if (signal?.aborted) throw new RheaError("CANCELLED", `cannot ${action}: cancelled`, { cause });
      const { code, message, retryable } = RheaError.from(cause);
      deadline ??= performance.now() + RETRY_WINDOW_MS;
      if (retryable && attempts < MAX_ATTEMPTS && performance.now() < deadline) continue;
      throw new RheaError(code, `cannot ${action}${retryable ? ` after ${attempts} attempts` : ""}: ${message}`, {
        cause,
      });
    }
  }
}
