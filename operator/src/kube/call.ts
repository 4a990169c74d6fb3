/**
 * Runs one Kubernetes API call with a deadline, retries with backoff, and a credential refresh after a 401. client-node
 * does not retry.
 */
import type { IncomingMessage } from "node:http";
import { RheaError, backoffMs, type Environment } from "@rhea/common";
import type { KubeEndpoint } from "./endpoint.js";
import {
  delay,
  describeRequest,
  exchange,
  openScope,
  orAborted,
  readBody,
  type CallScope,
  type HttpRequest,
} from "./http.js";
import { errorOfResponse, excerpt } from "./kube-error.js";

/** Reported after each attempt, for metrics. */
export interface RequestReport {
  /** get, list, watch, create, apply, patch, update, delete or log. */
  readonly verb: string;
  readonly method: string;
  /** HTTP status; 0 if there was no response. */
  readonly status: number;
  /** Time to the response headers. */
  readonly seconds: number;
  /** Host and port of the API server. */
  readonly host: string;
}

export interface Call {
  readonly verb: string;
  readonly method: string;
  readonly path: string;
  readonly query?: Readonly<Record<string, string | undefined>>;
  readonly body?: unknown;
  readonly contentType?: string;
  readonly accept?: string;
  /**
   * Which failures are retried. `all`: 429, 5xx and connection errors, for idempotent calls. `unapplied`: only those
   * known to have had no effect. `none`: the caller retries.
   */
  readonly retry: "all" | "unapplied" | "none";
  /** Milliseconds for the whole call, attempts and waits included. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

export interface KubeClientOptions extends Pick<Environment, "clock" | "scheduler" | "rng"> {
  /** Owner of the fields that this client writes, and its user agent: `rhea-operator`. */
  readonly fieldManager: string;
  /** Called after each attempt. */
  readonly onRequest?: (report: RequestReport) => void;
  /** Called with each Warning header of the API server: deprecated fields, unknown fields. */
  readonly onWarning?: (warning: string) => void;
  /** Larger responses are rejected. Default 64 MiB. */
  readonly maxResponseBytes?: number;
}

export interface CallContext extends KubeClientOptions {
  readonly endpoint: KubeEndpoint;
  readonly maxResponseBytes: number;
}

const BACKOFF = { firstMs: 200, maxMs: 5_000 };

/** Returns the response body. index.ts lists the errors. */
export async function callText(context: CallContext, call: Call): Promise<string> {
  const scope = openScope(context.scheduler, call.timeoutMs, call.signal, `${call.method} ${call.path}`);
  try {
    return await withAttempts(context, call, scope, async (response, request) =>
      readBody(response, request, context.maxResponseBytes, scope.signal),
    );
  } finally {
    scope.close();
  }
}

/** Returns the parsed response body. Throws KUBE_API if it is not JSON. */
export async function callJson(context: CallContext, call: Call): Promise<unknown> {
  const text = await callText(context, call);
  try {
    return JSON.parse(text) as unknown;
  } catch (cause) {
    throw new RheaError("KUBE_API", `${call.method} ${call.path}: malformed JSON in the response: ${excerpt(text)}`, {
      cause,
    });
  }
}

/**
 * Opens a stream. The timeout ends with the response headers, while the caller's signal still applies. The caller
 * closes the scope.
 */
export async function openStream(
  context: CallContext,
  call: Call,
): Promise<{ readonly response: IncomingMessage; readonly request: HttpRequest; readonly scope: CallScope }> {
  const scope = openScope(context.scheduler, call.timeoutMs, call.signal, `${call.method} ${call.path}`);
  try {
    const opened = await withAttempts(context, call, scope, async (response, request) => ({ response, request }));
    scope.stopTimer();
    return { ...opened, scope };
  } catch (error) {
    scope.close();
    throw error;
  }
}

async function withAttempts<R>(
  context: CallContext,
  call: Call,
  scope: CallScope,
  accept: (response: IncomingMessage, request: HttpRequest) => Promise<R>,
): Promise<R> {
  const request = requestOf(context, call);
  const deadlineMs = context.clock.monotonicMs() + call.timeoutMs;
  let mayRefresh = true;
  let refresh = false;
  for (let attempt = 0; ; attempt += 1) {
    let error: RheaError;
    try {
      const response = await attemptOnce(context, call, request, refresh, scope.signal);
      const status = response.statusCode ?? 0;
      if (status >= 200 && status < 300) return await accept(response, request);
      const body = await readBody(response, request, context.maxResponseBytes, scope.signal);
      error = errorOfResponse(describeRequest(request), status, body, response.headers["retry-after"]);
    } catch (thrown) {
      error = RheaError.from(thrown);
    }
    refresh = error.details.kube?.httpStatus === 401 && mayRefresh;
    if (refresh) {
      // The credential may have expired. A 401 has no effect, so any verb can be retried once.
      mayRefresh = false;
      continue;
    }
    if (!shouldRetry(call, error)) throw error;
    const waitMs = error.details.retryAfterMs ?? backoffMs(BACKOFF, attempt, context.rng);
    if (context.clock.monotonicMs() + waitMs >= deadlineMs) throw error;
    await delay(context.scheduler, waitMs, scope.signal);
  }
}

function shouldRetry(call: Call, error: RheaError): boolean {
  if (call.retry === "none") return false;
  switch (error.code) {
    case "SERVER_BUSY":
      return true; // rejected before it was processed
    case "UNAVAILABLE":
      return call.retry === "all" || error.details.maybeApplied !== true;
    case "KUBE_API":
      return call.retry === "all" && (error.details.kube?.httpStatus ?? 0) >= 500;
    default:
      return false;
  }
}

function requestOf(context: CallContext, call: Call): HttpRequest {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(call.query ?? {})) if (value !== undefined) query.set(name, value);
  const text = query.toString();
  return {
    method: call.method,
    server: context.endpoint.server,
    path: text === "" ? call.path : `${call.path}?${text}`,
    headers: {
      accept: call.accept ?? "application/json",
      "user-agent": context.fieldManager,
      ...(call.body === undefined ? {} : { "content-type": call.contentType ?? "application/json" }),
    },
    ...(call.body === undefined ? {} : { body: JSON.stringify(call.body) }),
  };
}

async function attemptOnce(
  context: CallContext,
  call: Call,
  request: HttpRequest,
  refresh: boolean,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const startedAt = context.clock.monotonicMs();
  let status = 0;
  try {
    const response = await exchange(await orAborted(context.endpoint.connect(refresh), signal), request, signal);
    status = response.statusCode ?? 0;
    for (const warning of [response.headers["warning"] ?? []].flat()) context.onWarning?.(warning);
    return response;
  } finally {
    context.onRequest?.({
      verb: call.verb,
      method: call.method,
      status,
      seconds: (context.clock.monotonicMs() - startedAt) / 1000,
      host: new URL(context.endpoint.server).host,
    });
  }
}
